//go:build !linux

package bench

import (
	"time"
)

var started = time.Now()

// allowedCPUs lists none: only Linux pins processes here, and a run then reports that it pinned nothing.
func allowedCPUs() ([]int, error) { return nil, nil }

func processCPU(int) time.Duration { return 0 }

func pinSelf([]int) error { return nil }

func scheduling() string { return "" }

// threadCPU falls back to the wall clock, which includes other work.
func threadCPU() time.Duration { return time.Since(started) }

func freeDisk(string) int64 { return 0 }
