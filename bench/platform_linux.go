package bench

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// allowedCPUs lists the CPUs this process may run on.
func allowedCPUs() ([]int, error) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return nil, fmt.Errorf("reading the CPU affinity: %w", err)
	}
	var cpus []int
	for cpu := range len(set) * 64 {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// eachThread calls visit with the id of every thread of this process. It ignores threads that have ended meanwhile.
func eachThread(visit func(id int) error) error {
	threads, err := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err == nil {
			err = visit(id)
		}
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return err
}

// pinSelf moves every thread of this process to the CPUs. Threads made later inherit that from their makers.
func pinSelf(cpus []int) error {
	set := new(unix.CPUSet)
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	// A thread may be made by one not moved yet; a second pass finds it.
	for range 2 {
		if err := eachThread(func(id int) error { return unix.SchedSetaffinity(id, set) }); err != nil {
			return fmt.Errorf("pinning to CPUs %v: %w", cpus, err)
		}
	}
	return nil
}

// scheduling returns the policy and priority of this process, which its children inherit, or "" if they are unknown.
func scheduling() string {
	var all []string
	if err := eachThread(func(id int) error {
		attributes, err := unix.SchedGetAttr(id, 0)
		if err == nil {
			all = append(all, formatScheduling(attributes))
		}
		return err
	}); err != nil || all == nil {
		return ""
	}
	if len(slices.Compact(all)) > 1 {
		return "mixed"
	}
	return all[0]
}

func formatScheduling(a *unix.SchedAttr) string {
	policies := map[uint32]string{
		unix.SCHED_NORMAL: "other", unix.SCHED_BATCH: "batch", unix.SCHED_IDLE: "idle", unix.SCHED_FIFO: "fifo", unix.SCHED_RR: "rr",
	}
	name, ok := policies[a.Policy]
	if !ok {
		name = fmt.Sprintf("policy %d,", a.Policy)
	}
	text := fmt.Sprintf("%s %d", name, a.Priority)
	if a.Nice != 0 {
		text += fmt.Sprintf(", nice %d", a.Nice)
	}
	return text
}

// threadCPU is the CPU time that the calling thread has used. The caller's goroutine is locked to its thread.
func threadCPU() time.Duration { return readClock(unix.CLOCK_THREAD_CPUTIME_ID) }

// processCPU is the CPU time of another process, or 0 if it has ended. The clock's id is that of clock_getcpuclockid(3).
func processCPU(pid int) time.Duration { return readClock(^int32(pid)<<3 | 2) }

func readClock(id int32) time.Duration {
	var spent unix.Timespec
	if err := unix.ClockGettime(id, &spent); err != nil {
		return 0
	}
	return time.Duration(spent.Nano())
}

// freeDisk is what an ordinary user may still write to the file system of a folder; 0 if it is unknown.
func freeDisk(folder string) int64 {
	var stat unix.Statfs_t
	if err := unix.Statfs(folder, &stat); err != nil {
		return 0
	}
	return int64(stat.Bavail) * stat.Bsize
}
