package audit

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
)

// segmentFile reads the lines of a segment, whether it is plain or compressed.
type segmentFile struct {
	io.Reader
	io.ReaderAt
	io.Closer
	name       string
	size       int64 // of the lines, when the file was opened
	compressed int64 // size of the file; 0 if it is plain
}

// openSegment takes the name of the plain file and prefers that file. Compression removes it last, so one of the two
// attempts succeeds while a segment changes its form.
func openSegment(folder fs.FS, name string) (*segmentFile, error) {
	f, err := folder.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		name += compressedSuffix
		f, err = folder.Open(name)
	}
	if err != nil {
		return nil, err
	}
	s, err := newSegmentFile(f, name)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return s, nil
}

func openSegmentPath(path string) (*segmentFile, error) {
	return openSegment(os.DirFS(filepath.Dir(path)), filepath.Base(path))
}

func newSegmentFile(f fs.File, name string) (*segmentFile, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	at, ok := f.(io.ReaderAt)
	if !ok {
		return nil, errors.New("it is not a regular file")
	}
	s := &segmentFile{Reader: f, ReaderAt: at, Closer: f, name: name, size: info.Size()}
	if filepath.Ext(name) != compressedSuffix {
		return s, nil
	}
	z, err := openSeekable(at, info.Size())
	if err != nil {
		return nil, err
	}
	s.Reader, s.ReaderAt = io.NewSectionReader(z, 0, math.MaxInt64), z
	s.size, s.compressed = z.size, info.Size()
	return s, nil
}

// measureSegment returns the size of a segment's lines, and that of its compressed file if it has no plain one.
func measureSegment(path string) (size, compressed int64, err error) {
	info, err := os.Stat(path)
	if err == nil {
		return info.Size(), 0, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		info, err = os.Stat(path + compressedSuffix)
	}
	if err != nil {
		return 0, 0, err
	}
	if f, err := openSegmentPath(path); err == nil {
		return f.size, f.compressed, f.Close()
	}
	// An unreadable old segment does not stop the node. It must not look empty, so that readers open it and report it.
	size = max(info.Size(), 1)
	return size, size, nil
}

func removeIfPresent(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
