package stdio

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	maxQueued = 1024 // messages; together they have at most the size limit of one
	// maxStall bounds the wait at a full queue, which hides the end of the input.
	maxStall = 5 * time.Minute
)

// readAhead is like readLines, but sees the end of the input while handle is blocked. It reports whether all lines were handled.
func readAhead(ctx context.Context, source io.Reader, limit int, handle func(line) bool) (drained bool, err error) {
	queue, space := make(chan line, maxQueued), semaphore.NewWeighted(int64(limit))
	weight := func(l line) int64 { return int64(min(limit, max(len(l.data), limit/maxQueued+1))) }
	done := start(func() {
		for l := range queue {
			if space.Release(weight(l)); !handle(l) {
				return
			}
		}
	})
	readLines(source, limit, func(l line) bool {
		waiting, cancel := context.WithTimeout(ctx, maxStall)
		defer cancel()
		if err = space.Acquire(waiting, weight(l)); err == nil {
			queue <- l
		}
		return err == nil
	})
	if close(queue); err != nil {
		return false, cmp.Or(ctx.Err(), fmt.Errorf("the MCP server has read no message for %s; restart it", maxStall))
	}
	for left := len(queue); !await(done, lastAnswers); left = len(queue) {
		if len(queue) == left {
			return false, nil
		}
	}
	return true, nil
}
