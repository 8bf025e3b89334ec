//go:build !linux

package load

import (
	"time"
)

// timer waits as precisely as the runtime does.
type timer struct{}

func newTimer() *timer              { return new(timer) }
func (*timer) wait(d time.Duration) { time.Sleep(d) }
func (*timer) close()               {}
