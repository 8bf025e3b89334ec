package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/deputy-id/deputy/bench"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

// resultFiles are where a result goes besides the terminal.
type resultFiles struct {
	json, html string
	disk       string // folder whose disk's fsync is timed, where the run had none of its own
}

// measure makes the RunE of a benchmark that finds a result, and the flags of where it goes: the result is shown also
// beside an error, such as one of cleaning up. Require is nil where nothing is asked for.
func (a *app) measure(cmd *cobra.Command, require *bool, act func(context.Context, bench.Host) (*result.Result, error)) {
	var files resultFiles
	flags := cmd.Flags()
	flags.StringVar(&files.json, "json", "", "write the result to this file as well, for bench compare and bench report")
	flags.StringVar(&files.html, "html", "", "write the result to this file as a page of HTML that needs nothing else")
	flags.StringVar(&files.disk, "fsync-dir", "", "folder whose disk's fsync is timed, unless the run brings up nodes with disks of their own (default the one for temporary files)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if a.output != formatTable && a.output != formatJSON {
			return usagef("--output is %q; a benchmark has %s and %s", a.output, formatTable, formatJSON)
		}
		if err := files.check(); err != nil {
			return err
		}
		a.started = true
		var progress *report.Progress
		if a.output == formatTable {
			progress = report.NewProgress(a.err, terminalWidth(a.err), time.Now)
		}
		binary, err := os.Executable()
		if err != nil {
			return fmt.Errorf("finding this binary: %w", err)
		}
		begun, stderr := a.now(), progress.Or(a.err)
		found, err := act(cmd.Context(), bench.Host{Binary: binary, Progress: progress, Logger: slog.New(slog.NewTextHandler(stderr, nil)), Stderr: stderr})
		progress.Done()
		if found == nil {
			return err
		}
		a.stamp(found, begun)
		err = errors.Join(err, files.time(found), a.showResult(found), files.write(found), invalidRun(found))
		if err == nil && require != nil && *require && !met(found) {
			return errMissed
		}
		return err
	}
}

// stamp adds what the command knows and the benchmark doesn't.
func (a *app) stamp(r *result.Result, begun time.Time) {
	r.Command = append(scheduler(&r.Environment), commandOf(a.args)...)
	r.Started, r.Seconds = begun, a.now().Sub(begun).Seconds()
	r.Environment.Version = version()
	r.Environment.Commit = cmp.Or(r.Environment.Commit, buildCommit)
}

// scheduler returns the chrt(1) prefix that reproduces the run's scheduling. It is empty for the default policy, and
// if policy and priority are not enough, as with a nice value.
func scheduler(e *result.Environment) []string {
	policy, priority, _ := strings.Cut(e.Policy(), " ")
	if _, err := strconv.Atoi(priority); err != nil || !slices.Contains([]string{"rr", "fifo", "batch", "idle"}, policy) {
		return nil
	}
	return []string{"chrt", "--" + policy, priority}
}

// commandOf returns the command line without the passwords of its URLs. It never contains tokens.
func commandOf(args []string) []string {
	password := regexp.MustCompile(`(//[^/:]*):[^/]*@`)
	command := []string{"deputy"}
	for _, arg := range args {
		command = append(command, password.ReplaceAllString(arg, "$1:xxxxx@"))
	}
	return command
}

func (a *app) showResult(r *result.Result) error {
	if a.output == formatJSON {
		return r.Write(a.out)
	}
	return report.Table(a.out, r)
}

// check finds a file that can't be written before minutes are spent on what goes into it.
func (f *resultFiles) check() error {
	for _, name := range []string{f.json, f.html} {
		if name == "" {
			continue
		}
		file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return usagef("the result can't be written: %v", err)
		}
		if err := file.Close(); err != nil {
			return err
		}
	}
	return nil
}

// time measures the disk after the run, so as not to disturb it.
func (f *resultFiles) time(r *result.Result) (err error) {
	if r.Environment.Fsync != nil {
		return nil
	}
	dir, where := f.disk, "folder of --fsync-dir"
	if dir == "" {
		dir, where = os.TempDir(), "folder for temporary files of the generator's machine"
	}
	r.Environment.Fsync, err = bench.MeasureFsync(dir, where)
	return err
}

func (f *resultFiles) write(r *result.Result) error {
	var err error
	if f.json != "" {
		err = writeFile(f.json, r.Write)
	}
	if f.html != "" {
		err = errors.Join(err, writePage(f.html, r))
	}
	return err
}

// met reports whether the run is valid, has at least one target, and met all of its targets.
func met(r *result.Result) bool {
	var targets []bool
	for _, s := range r.Subjects {
		for _, share := range s.Shares {
			if share.Met != nil {
				targets = append(targets, *share.Met)
			}
		}
	}
	if r.SLO != nil {
		targets = append(targets, r.SLO.Met)
	}
	return r.Verdict.Valid && len(targets) > 0 && !slices.Contains(targets, false)
}

// Failures of a run that ended as it should.
var (
	errInvalid = errors.New("the run is INVALID")
	errWrong   = errors.New("wrong answers were given")
)

// invalidRun is the failure of a run whose figures are not to be quoted, or that found wrong answers.
func invalidRun(r *result.Result) error {
	if !r.Verdict.Valid {
		return fmt.Errorf("%w: %s", errInvalid, strings.Join(r.Verdict.Reasons, "; "))
	}
	for i := range r.Subjects {
		if n := r.Subjects[i].Wrong(); n > 0 {
			return fmt.Errorf("%w: %d of %s", errWrong, n, r.Subjects[i].Name)
		}
	}
	return nil
}
