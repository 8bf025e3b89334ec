// Package bench measures a Deputy cluster and compares it with the best that the machine can do.
//
// A bare figure ages with its machine, so a run also measures ceilings: an HTTP handler that does nothing, and one that
// does only the unavoidable work. Deputy's targets are ratios to those, from the same run, core and generator. Machines
// are noisy, so the subjects take turns in short rounds, and the median of the rounds' ratios counts.
//
// Run, Writes and Gateway measure throughput with closed loads. Drive and MeasureLatency measure latency with open loads.
// They all work on a testbed: servers, a fixture, and generators from package load. After an interrupt or a failed
// cleanup they return the result so far together with the error.
package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
)

// Deputy's targets, as the median ratio to the ceiling of the same run.
const (
	MintTarget        = 0.85 // to an HTTP handler that only signs, on one core
	PoliciesTarget    = 0.60 // the same with additional policies
	ColdTarget        = 0.90 // introspection of unseen tokens, to an HTTP handler that verifies each
	IntrospectTarget  = 0.75 // to an HTTP handler that hashes the token and looks it up
	ScaleTarget       = 0.90 // a full store, to an empty one
	DelegationsTarget = 0.60 // delegations created at the leader, to commands that bare raft applies
)

// Bounds of all benchmarks.
const (
	MaxRounds = 1000
	minRound  = 50 * time.Millisecond // a shorter round measures mostly its own start and end
	maxRun    = 45 * time.Minute      // below the lifetime of the tokens that are minted in advance
	maxFetch  = 64 << 20              // bytes of metrics or of a CPU profile
	pollEvery = 50 * time.Millisecond
)

// Host is what a benchmark needs from the command that runs it.
type Host struct {
	Binary   string           // path of the deputy binary; servers and ceilings run as its child processes
	Logger   *slog.Logger     // may be nil
	Progress *report.Progress // may be nil
	Stderr   io.Writer        // of the child processes; may be nil
}

// within checks the range of an option.
func within[T cmp.Ordered](name string, value, low, high T) error {
	if value >= low && value <= high {
		return nil
	}
	return fmt.Errorf("%s is %v; it must be between %v and %v", name, value, low, high)
}

// boundOption replaces a zero value with the fallback, and checks its range.
func boundOption[T cmp.Ordered](name string, value *T, fallback, low, high T) error {
	*value = cmp.Or(*value, fallback)
	return within(name, *value, low, high)
}

// refuse returns the message as an error if the condition holds.
func refuse(condition bool, message string) error {
	if condition {
		return errors.New(message)
	}
	return nil
}

// await polls until done returns true, for at most startTimeout.
func await(ctx context.Context, what string, done func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for !done(ctx) {
		if err := load.Pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
	return nil
}

// fetch returns the body of a successful GET. The server may work for busy, plus the default timeout.
func fetch(ctx context.Context, url string, busy time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, busy+load.DefaultTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", request.URL.Redacted(), response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxFetch))
}
