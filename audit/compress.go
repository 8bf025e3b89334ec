package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// compressRest is how many times as long as a frame took the compression rests. A backlog thus takes at most a quarter
// of a core, which still outruns the busiest log.
const compressRest = 3

// compressNext compresses the oldest finished plain segment that it can, and reports whether there was one.
// It shares a goroutine with retention, so it never brings back a removed segment.
func (l *Log) compressNext(ctx context.Context) bool {
	for _, s := range l.catalog.all() {
		if !s.closed || s.compressed > 0 {
			continue
		}
		if l.options.Compress == nil || !l.options.Compress() {
			break
		}
		err := l.compress(ctx, s)
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		l.logger.Warn("compressing an audit segment failed; the next attempt is within a minute", "segment", segmentName(s.first), "error", err)
		if errors.Is(err, syscall.ENOSPC) {
			break
		}
	}
	return false
}

func (l *Log) compress(ctx context.Context, s segment) error {
	path := l.catalog.path(s.first)
	plain, err := openSegmentPath(path)
	if err != nil {
		return err
	}
	defer plain.Close() //nolint:errcheck // read only
	if plain.size != s.size || s.size > maxFrames*frameBytes {
		return fmt.Errorf("%w: the segment has an unexpected size of %d bytes; verify the log", ErrCorrupt, plain.size)
	}
	began := time.Now()
	pause := func() error {
		select {
		case <-time.After(compressRest * time.Since(began)):
		case <-ctx.Done():
		}
		began = time.Now()
		return ctx.Err()
	}
	var size int64
	err = convertSegment(l.options.openFile, path, path+compressedSuffix, func(w io.Writer) (err error) {
		size, err = writeSeekable(w, plain, s.size, pause)
		return err
	})
	if err == nil {
		l.catalog.setCompressed(s.first, size)
	}
	return err
}

// makePlain decompresses a segment so that the writer can append to it. A compressed segment is the last one when a
// power cut or an operator has taken the segments after it.
func makePlain(path string) error {
	f, err := openSegmentPath(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	if f.compressed == 0 {
		return removeIfPresent(path + compressedSuffix) // the next record would make it stale
	}
	return convertSegment(openFile, path+compressedSuffix, path, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}

// convertSegment replaces one form of a segment with the other. The old file goes only once the new one is durable.
func convertSegment(open func(string, bool) (file, error), from, to string, write func(io.Writer) error) error {
	dir := filepath.Dir(to)
	draft := filepath.Join(dir, segmentDraft)
	if err := removeIfPresent(draft); err != nil {
		return err
	}
	f, err := open(draft, true)
	if err != nil {
		return err
	}
	if err = write(io.NewOffsetWriter(f, 0)); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(draft, to)
	}
	if err != nil {
		return errors.Join(err, removeIfPresent(draft))
	}
	if err := syncFolder(dir); err != nil {
		return err
	}
	return removeIfPresent(from)
}
