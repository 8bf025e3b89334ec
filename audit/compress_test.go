package audit

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// plainLog leaves a closed log with finished segments of two frames each. The options allow compression.
func plainLog(t *testing.T) (o Options, firstPath string, firstText []byte) {
	o = testOptions(t.TempDir())
	o.SegmentBytes, o.Compress = 2*frameBytes, func() bool { return false }
	l := openLog(t, o)
	appendAll(t, l, 0, 4500)
	require.False(t, l.compressNext(t.Context()))
	closeLog(t, l)
	firstText, err := os.ReadFile(l.catalog.path(1))
	require.NoError(t, err)
	o.Compress = func() bool { return true }
	return o, l.catalog.path(1), firstText
}

func awaitCompressed(t *testing.T, l *Log) *Log {
	eventually(t, "finished segments are compressed", func() bool {
		return !slices.ContainsFunc(l.catalog.all(), func(s segment) bool { return s.closed && s.compressed == 0 })
	})
	return l
}

func TestCompressedSegmentsServeEveryReader(t *testing.T) {
	o, path, text := plainLog(t)
	lines := linesOf(t, o.Dir)
	l := openLog(t, o)
	requireWhole(t, o.Dir) // during the compression
	appendAll(t, l, 4500, 6000)
	closeLog(t, awaitCompressed(t, l))
	require.NoFileExists(t, path)

	export := filepath.Join(t.TempDir(), "export")
	o.Sinks = []SinkOptions{{Name: "export", Sink: NewFileSink(export)}}
	l = openLog(t, o)
	page, err := l.Query(t.Context(), Query{RequestID: numbered(900).RequestID})
	require.NoError(t, err)
	require.Len(t, page.Entries, 1)
	next := page.Entries[0].Sequence
	proof, err := l.Prove(next)
	require.NoError(t, err)
	require.NoError(t, VerifyProof(proof, lines[next-1], o.Signer.Public()))
	for e, err := range l.Follow(t.Context(), next) {
		require.NoError(t, err)
		require.Equal(t, string(lines[next-1]), string(e.Line)+"\n")
		if next++; next == 2000 {
			break
		}
	}
	closeLog(t, l)
	exported, err := os.ReadFile(export)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(exported, bytes.Join(lines, nil)))
	requireWhole(t, o.Dir)
	require.EqualValues(t, bytes.Count(text, []byte("\n")), requireWhole(t, path+compressedSuffix).Records)

	t.Run("zstd", func(t *testing.T) {
		if _, err := exec.LookPath("zstd"); err != nil {
			t.Skip("zstd is not installed")
		}
		out, err := exec.Command("zstd", "-dc", path+compressedSuffix).Output()
		require.NoError(t, err)
		require.True(t, bytes.Equal(text, out))
	})
}

func TestCompressedDamageIsReported(t *testing.T) {
	o, path, _ := plainLog(t)
	closeLog(t, awaitCompressed(t, openLog(t, o)))
	path += compressedSuffix
	good, err := os.ReadFile(path)
	require.NoError(t, err)
	cases := [][]byte{nil, good[:len(good)/2], slices.Concat(good, good)}
	for _, back := range []int{1, 5, 9, 13, 17, 33, 34, 1000, len(good)} {
		bad := bytes.Clone(good)
		bad[len(bad)-back] ^= 1
		cases = append(cases, bad)
	}
	for i, bad := range cases {
		require.NoError(t, os.WriteFile(path, bad, 0o600))
		problems := problemsOf(t, o.Dir)
		require.NotEmpty(t, problems, i)
		require.Equal(t, filepath.Base(path), problems[0].File, i)
		l := openLog(t, o)
		_, err := l.Query(t.Context(), Query{OldestFirst: true, Limit: MaxLimit})
		require.ErrorIs(t, err, ErrCorrupt, i)
		closeLog(t, l)
	}
}

func TestCompressedFrameIsBounded(t *testing.T) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(frameBytes))
	require.NoError(t, err)
	b := encoder.EncodeAll(make([]byte, 16*frameBytes), nil)
	entry := binary.LittleEndian.AppendUint32(nil, uint32(len(b)))
	b = append(b, seekTable(binary.LittleEndian.AppendUint32(entry, frameBytes))...)
	s, err := openSeekable(bytes.NewReader(b), int64(len(b)))
	require.NoError(t, err)
	_, err = io.ReadAll(io.NewSectionReader(s, 0, s.size))
	require.ErrorIs(t, err, ErrCorrupt)
	require.LessOrEqual(t, cap(s.plain), 2*frameBytes)
}

func TestCompressionResumesAfterACrash(t *testing.T) {
	o, path, text := plainLog(t)
	lines := linesOf(t, o.Dir)
	l := awaitCompressed(t, openLog(t, o))
	closeLog(t, l)
	// A crash can leave a draft, both forms of a segment, or a last segment whose header was not synced.
	draft := filepath.Join(o.Dir, segmentDraft)
	require.NoError(t, os.WriteFile(draft, []byte("half"), 0o600))
	require.NoError(t, os.WriteFile(path, text, 0o600))
	require.NoError(t, os.Truncate(l.catalog.path(l.writer.first), 0))
	leaveHead(t, o.Dir, lines, int(l.writer.first-1), false)
	requireWhole(t, o.Dir)

	l = openLog(t, o)
	appendAll(t, l, 0, 10)
	closeLog(t, awaitCompressed(t, l))
	require.NoFileExists(t, draft)
	require.NoFileExists(t, path)
	requireWhole(t, o.Dir)
}

type fullDraft struct{ file }

func (fullDraft) WriteAt([]byte, int64) (int, error) { return 0, syscall.ENOSPC }

func TestCompressionOnAFullDiskKeepsTheSegment(t *testing.T) {
	o, path, _ := plainLog(t)
	var tried atomic.Bool
	o.openFile = func(path string, create bool) (file, error) {
		f, err := openFile(path, create)
		if filepath.Base(path) == segmentDraft {
			tried.Store(true)
			f = fullDraft{f}
		}
		return f, err
	}
	l := openLog(t, o)
	eventually(t, "compression is tried", tried.Load)
	closeLog(t, l)
	require.NoFileExists(t, path+compressedSuffix)
	require.NoFileExists(t, filepath.Join(o.Dir, segmentDraft))
	requireWhole(t, o.Dir)
}

func TestRetentionCountsCompressedBytes(t *testing.T) {
	o, path, _ := plainLog(t)
	closeLog(t, awaitCompressed(t, openLog(t, o)))
	o.RetainBytes = 2 * o.SegmentBytes // less than the plain lines
	l := openLog(t, o)
	n, err := l.retention.outdated(l.catalog.all())
	require.NoError(t, err)
	require.Zero(t, n)
	require.FileExists(t, path+compressedSuffix)
	appendAll(t, l, 0, 20000)
	eventually(t, "the first segment is removed", func() bool { return l.catalog.all()[0].first > 1 })
	closeLog(t, l)
	require.NoFileExists(t, path+compressedSuffix)
	requireWhole(t, o.Dir)
}
