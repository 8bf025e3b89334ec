package audit

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// A compressed segment has zstd's seekable format: independent frames with checksums, then a seek table in a skippable
// frame. Every frame but the last holds frameBytes, so the number of a frame follows from an offset.
const (
	frameBytes    = 256 << 10
	maxFrameBytes = frameBytes + 1<<10 // on disk, for content that does not shrink
	maxFrames     = maxSegmentBytes/frameBytes + 1

	skippableMagic = 0x184d2a5e
	seekableMagic  = 0x8f92eab1
	tableHeader    = 8 // magic, length
	tableEntry     = 8 // compressed size, plain size
	tableFooter    = 9 // number of frames, flags, magic
)

// seekTable frames the entries of a seek table.
func seekTable(entries []byte) []byte {
	b := binary.LittleEndian.AppendUint32(nil, skippableMagic)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(entries)+tableFooter))
	b = binary.LittleEndian.AppendUint32(append(b, entries...), uint32(len(entries)/tableEntry))
	return binary.LittleEndian.AppendUint32(append(b, 0), seekableMagic)
}

// writeSeekable compresses size bytes and calls pause after each frame. It returns the compressed size.
func writeSeekable(to io.Writer, from io.Reader, size int64, pause func() error) (written int64, err error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(frameBytes), zstd.WithEncoderCRC(true))
	if err != nil {
		return 0, err
	}
	var packed, entries []byte
	for plain := make([]byte, frameBytes); size > 0; size -= frameBytes {
		plain = plain[:min(size, frameBytes)]
		if _, err := io.ReadFull(from, plain); err != nil {
			return 0, err
		}
		packed = encoder.EncodeAll(plain, packed[:0])
		if _, err := to.Write(packed); err != nil {
			return 0, err
		}
		written += int64(len(packed))
		entries = binary.LittleEndian.AppendUint32(entries, uint32(len(packed)))
		entries = binary.LittleEndian.AppendUint32(entries, uint32(len(plain)))
		if err := pause(); err != nil {
			return 0, err
		}
	}
	n, err := to.Write(seekTable(entries))
	return written + int64(n), err
}

// seekable reads a compressed segment and holds one frame in memory. It is for one goroutine.
type seekable struct {
	file    io.ReaderAt
	size    int64   // of the plain content
	offsets []int64 // of each frame, then of the seek table
	decoder *zstd.Decoder

	current       int64 // the frame in plain, or -1
	packed, plain []byte
}

var errSeekTable = fmt.Errorf("%w: the seek table is missing or damaged; zstd -d may still recover the records", ErrCorrupt)

// openSeekable checks that the seek table accounts for every byte of the file.
func openSeekable(file io.ReaderAt, stored int64) (*seekable, error) {
	var footer [tableFooter]byte
	if stored < tableFooter {
		return nil, errSeekTable
	}
	if _, err := file.ReadAt(footer[:], stored-tableFooter); err != nil {
		return nil, err
	}
	frames := int64(binary.LittleEndian.Uint32(footer[:]))
	start := stored - tableFooter - frames*tableEntry - tableHeader
	if frames > maxFrames || start < 0 {
		return nil, errSeekTable
	}
	table := make([]byte, stored-start)
	if _, err := file.ReadAt(table, start); err != nil {
		return nil, err
	}
	entries := table[tableHeader : len(table)-tableFooter]
	s := &seekable{file: file, offsets: make([]int64, frames+1), current: -1}
	for i := range frames {
		entry := entries[i*tableEntry:]
		packed, plain := int64(binary.LittleEndian.Uint32(entry)), int64(binary.LittleEndian.Uint32(entry[4:]))
		if packed > maxFrameBytes || plain == 0 || plain > frameBytes || (plain < frameBytes && i < frames-1) {
			return nil, errSeekTable
		}
		s.offsets[i+1] = s.offsets[i] + packed
		s.size += plain
	}
	if s.offsets[frames] != start || !bytes.Equal(table, seekTable(entries)) {
		return nil, errSeekTable
	}
	var err error
	// Without a stream, the decoder starts no goroutine and needs no Close.
	s.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(frameBytes))
	return s, err
}

// ReadAt implements io.ReaderAt for the plain content.
func (s *seekable) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		at := offset + int64(n)
		if at >= s.size {
			return n, io.EOF
		}
		if err := s.load(at / frameBytes); err != nil {
			return n, err
		}
		n += copy(p[n:], s.plain[at%frameBytes:])
	}
	return n, nil
}

func (s *seekable) load(i int64) (err error) {
	if i == s.current {
		return nil
	}
	s.current = -1
	s.packed = append(s.packed[:0], make([]byte, s.offsets[i+1]-s.offsets[i])...)
	if _, err := s.file.ReadAt(s.packed, s.offsets[i]); err != nil {
		return err
	}
	if s.plain, err = s.decoder.DecodeAll(s.packed, s.plain[:0]); err != nil {
		// The cause is not wrapped: callers would take an io.EOF for the end of the segment.
		return fmt.Errorf("%w: the zstd frame at byte %d: %s", ErrCorrupt, s.offsets[i], err.Error())
	}
	if int64(len(s.plain)) != min(frameBytes, s.size-i*frameBytes) {
		return errSeekTable
	}
	s.current = i
	return nil
}
