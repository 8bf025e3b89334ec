package spool

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"

	"github.com/deputy-id/deputy/internal/callrecord"
)

// A segment is a header, frames, and zeros up to its allocated size. Numbers are little-endian.
//
//	header: "DSPL", format (4 bytes), end of the uploaded frames (4), CRC-32C of these (4)
//	frame:  0xD5, length of the item (2), CRC-32C of the item, seeded with the frame's position (4), item
const (
	segmentMagic  = "DSPL"
	segmentSuffix = ".spool"
	segmentHeader = 16
	frameMark     = 0xd5
	frameHeader   = 7

	maxSegment = 1 << 20
	maxCall    = callrecord.MaxSession + 4<<10 // bytes of a record with its session
)

type segment struct {
	path     string
	size     int // of the file
	written  int // end of the frames
	synced   int // 0: the file's name may not be on disk either
	uploaded int
}

// file is the part of os.File that the spool uses.
type file interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error
}

func openFile(path string) (file, error) { return os.OpenFile(path, os.O_RDWR, 0) }

func (s *Spool) withFile(path string, use func(file) error) error {
	f, err := s.options.openFile(path)
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

func remove(path string) error { return unlessMissing(os.Remove(path)) }

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func checksum(seed int, data []byte) uint32 {
	return crc32.Update(uint32(seed), crc32.MakeTable(crc32.Castagnoli), data)
}

func writeHeader(f file, uploaded int) error {
	b := binary.LittleEndian.AppendUint32([]byte(segmentMagic), callrecord.Version)
	b = binary.LittleEndian.AppendUint32(b, uint32(uploaded))
	_, err := f.WriteAt(binary.LittleEndian.AppendUint32(b, checksum(0, b)), 0)
	return err
}

func parseHeader(b []byte) (format uint32, uploaded int, ok bool) {
	if len(b) < segmentHeader || checksum(0, b[:12]) != binary.LittleEndian.Uint32(b[12:]) {
		return 0, 0, false
	}
	return binary.LittleEndian.Uint32(b[4:]), int(binary.LittleEndian.Uint32(b[8:])), true
}

func beginFrame(b []byte) []byte { return append(b, frameMark, 0, 0, 0, 0, 0, 0) }

// endFrame completes the header, once the item follows it.
func endFrame(frame []byte, position int) {
	binary.LittleEndian.PutUint16(frame[1:], uint16(len(frame)-frameHeader))
	binary.LittleEndian.PutUint32(frame[3:], checksum(position, frame[frameHeader:]))
}

// frameLength returns the length of the intact frame that begins b, or 0.
func frameLength(b []byte, position int) int {
	if len(b) <= frameHeader || b[0] != frameMark {
		return 0
	}
	n := frameHeader + int(binary.LittleEndian.Uint16(b[1:]))
	if n == frameHeader || n > min(len(b), maxCall) || checksum(position, b[frameHeader:n]) != binary.LittleEndian.Uint32(b[3:]) {
		return 0
	}
	return n
}

// frame is an item or, if item is empty, a run of unreadable bytes.
type frame struct {
	position, end int
	item          string
}

// frames covers every byte of b, which was read at position base. After damage, it continues at the next intact frame.
func frames(b []byte, base int) iter.Seq[frame] {
	return func(yield func(frame) bool) {
		text := string(b)
		for at := 0; at < len(b); {
			f := frame{position: base + at}
			if n := frameLength(b[at:], base+at); n > 0 {
				f.item = text[at+frameHeader : at+n]
				at += n
			} else {
				at = nextFrame(b, base, at)
			}
			if f.end = base + at; !yield(f) {
				return
			}
		}
	}
}

func nextFrame(b []byte, base, at int) int {
	for {
		skip := bytes.IndexByte(b[at+1:], frameMark)
		if skip < 0 {
			return len(b)
		}
		if at += 1 + skip; frameLength(b[at:], base+at) > 0 {
			return at
		}
	}
}
