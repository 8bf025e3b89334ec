package result

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// Bounds of a result, far above what a run makes.
const (
	maxSubjects = 1000
	maxPoints   = 7 * 24 * 3600
	maxFaults   = 100_000
)

// Check returns an error if the result contradicts itself or exceeds the bounds.
func (r *Result) Check() error {
	if len(r.Subjects) == 0 {
		return errors.New("it has no subject")
	}
	if len(r.Subjects) > maxSubjects || len(r.Faults) > maxFaults {
		return fmt.Errorf("it has %d subjects and %d faults; at most %d and %d are read", len(r.Subjects), len(r.Faults), maxSubjects, maxFaults)
	}
	if r.Load.Model != Open && r.Load.Model != Closed {
		return fmt.Errorf("its load is %q; it must be %s or %s", r.Load.Model, Open, Closed)
	}
	if !r.Verdict.Valid && len(r.Verdict.Reasons) == 0 {
		return errors.New("it is invalid without a reason")
	}
	names := make(map[string]bool)
	for i, s := range r.WithTotal() {
		if s.Name == "" || names[s.Name] {
			return fmt.Errorf("subject %d has an empty or repeated name: %q", i+1, s.Name)
		}
		names[s.Name] = true
		if err := s.check(); err != nil {
			return fmt.Errorf("subject %q: %w", s.Name, err)
		}
	}
	return nil
}

func (s *Subject) check() error {
	c := s.Counts
	least, failed := min(c.Offered, c.Sent, c.Completed, c.Failed, c.Late, c.Skipped), int64(0)
	for _, n := range s.Errors {
		least, failed = min(least, n), failed+n
	}
	switch {
	case least < 0 || s.Rate < 0 || s.Seconds < 0:
		return errors.New("a count, its rate or its time is negative")
	case c.Offered != c.Sent+c.Skipped:
		return fmt.Errorf("%d requests were offered, but %d sent and %d skipped", c.Offered, c.Sent, c.Skipped)
	case c.Sent != c.Completed+c.Failed:
		return fmt.Errorf("%d requests were sent, but %d completed and %d failed", c.Sent, c.Completed, c.Failed)
	case c.Late > c.Sent:
		return fmt.Errorf("%d requests were late, but %d sent", c.Late, c.Sent)
	case failed != c.Failed:
		return fmt.Errorf("%d requests failed, but its errors add up to %d", c.Failed, failed)
	case len(s.Series) > maxPoints:
		return fmt.Errorf("its series has %d points; at most %d are read", len(s.Series), maxPoints)
	case !slices.IsSortedFunc(s.Series, func(a, b Point) int { return cmp.Compare(a.T, b.T) }):
		return errors.New("its series is out of order")
	}
	return nil
}
