package cluster

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAMajorityOutvotesAMember(t *testing.T) {
	own, other, third := Digest{"rows": 1}, Digest{"rows": 2}, Digest{"rows": 3}
	for name, c := range map[string]struct {
		size    int
		digests []Digest
		want    verdict
	}{
		"alone":                           {1, []Digest{own}, agreed},
		"two against one":                 {3, []Digest{own, other, own}, agreed},
		"one against two":                 {3, []Digest{own, other, other}, outvoted},
		"two against three":               {5, []Digest{own, own, other, other, other}, outvoted},
		"one against one":                 {3, []Digest{own, other}, disputed},
		"all differ":                      {3, []Digest{own, other, third}, disputed},
		"a non-voter against one witness": {1, []Digest{other}, disputed},
		"no answer":                       {3, []Digest{own}, unwitnessed},
		"one of four others answers":      {5, []Digest{own, own}, agreed},
		"a later version has more tables": {3, []Digest{own, {"rows": 1, "later": 9}}, agreed},
	} {
		p := &poll{own: own, size: c.size, digests: map[string]Digest{}, supported: len(c.digests) > 1}
		for i, digest := range c.digests {
			p.digests[strconv.Itoa(i)] = digest
		}
		require.Equal(t, c.want, p.verdict(), name)
	}
}

func TestSilenceEndsNoDispute(t *testing.T) {
	own := Digest{"rows": 1}
	p := &poll{own: own, size: 2, digests: map[string]Digest{"n1": own}, supported: true, awaited: []string{"n2"}}
	require.Equal(t, disputed, p.verdict())
	p.digests["n2"] = own
	require.Equal(t, agreed, p.verdict())
}

func TestARestartedMemberAloneDoesNotStopAnAttestedOne(t *testing.T) {
	own, other := Digest{"rows": 1}, Digest{"rows": 2}
	p := &poll{own: own, size: 3, digests: map[string]Digest{"n1": own, "n2": other}, supported: true, doubted: []string{"n2", "n3"}}
	require.Equal(t, agreed, p.verdict())
	p.digests["n3"] = other
	require.Equal(t, outvoted, p.verdict())
}

func TestOnlyAWatermarkOfAnEarlierRunMakesAFolderOutdated(t *testing.T) {
	w := &watermarks{path: "on disk", startedAt: 40, greeted: map[string]bool{}}
	require.Empty(t, w.check("n2", 40))
	require.Empty(t, w.check("n2", 90), "n2 has restarted, and knows what this run has reported")
	require.Contains(t, w.check("n3", 41), "n3 saw this node at index 41")
	require.NotEmpty(t, w.check("n4", 0), "the verdict stays")
}

func TestChangedWatermarksAccuseNoMember(t *testing.T) {
	data, err := json.Marshal(storedWatermarks{Applied: map[string]uint64{"n2": 17}}.sealed())
	require.NoError(t, err)
	w := &watermarks{path: filepath.Join(t.TempDir(), watermarksFile)}
	require.NoError(t, os.WriteFile(w.path, bytes.Replace(data, []byte("17"), []byte("97"), 1), 0o600))
	require.Error(t, w.load())
	require.Zero(t, w.of("n2"))
	require.NoError(t, os.WriteFile(w.path, data, 0o600))
	require.NoError(t, w.load())
	require.EqualValues(t, 17, w.of("n2"))
}
