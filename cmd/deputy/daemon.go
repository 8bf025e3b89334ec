package main

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/deputy-id/deputy/internal/machine"
	"github.com/deputy-id/deputy/server"
)

// catchHangups keeps SIGHUP from ending the process, also during its start and stop.
func catchHangups() (hangups <-chan os.Signal, stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals, func() {
		signal.Stop(signals)
		close(signals)
	}
}

func reloadOn(hangups <-chan os.Signal, reload func()) {
	for range hangups {
		reload()
	}
}

// keepHeadroom tunes the garbage collector to the available memory until stop is called.
func keepHeadroom(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { server.KeepHeadroom(ctx, machine.AvailableMemory()) })
	return func() {
		cancel()
		running.Wait()
	}
}
