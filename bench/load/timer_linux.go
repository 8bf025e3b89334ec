package load

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timer waits precisely. An idle Go runtime on Linux sleeps in whole milliseconds, which would add up to 1 ms to every
// latency of an open load. A timerfd wakes the runtime as a socket does.
type timer struct {
	fd    int
	file  *os.File
	count [8]byte
}

func newTimer() *timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return new(timer)
	}
	return &timer{fd: fd, file: os.NewFile(uintptr(fd), "timer")}
}

func (t *timer) wait(d time.Duration) {
	if t.file != nil && unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil) == nil {
		if _, err := t.file.Read(t.count[:]); err == nil {
			return
		}
	}
	time.Sleep(d) // less precise, which shows in the lag
}

func (t *timer) close() { t.file.Close() }
