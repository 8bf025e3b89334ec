package faults

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// callLog counts the calls of clients and keeps those that failed.
type callLog struct {
	mu     sync.Mutex
	calls  int
	failed []string
}

// maxFailures that a log keeps; the first ones matter.
const maxFailures = 1000

// add takes in a call. One that was called off with ctx counts as none.
func (l *callLog) add(ctx context.Context, call string, err error) {
	if ctx.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	if err != nil && len(l.failed) < maxFailures {
		l.failed = append(l.failed, fmt.Sprintf("%s %s: %v", time.Now().UTC().Format("15:04:05.000"), call, err))
	}
}

func (l *callLog) count() (calls int, failed []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls, l.failed
}
