package fsm

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/identity"
)

func (m *machine) digest() Digest {
	sums := stateOf(m.fsm).sums()
	return sums.digest()
}

func TestTheDigestNamesTheTableThatDiffers(t *testing.T) {
	after := func(h identity.Handle) Digest {
		m := backedUp(t)
		must1[*Revoked](m, Revoke{Handles: []identity.Handle{h}})
		tick := m.do(Tick{}).Index
		must1[*identity.Agent](m, CreateAgent{testAgent("later-" + string(h))})
		_, known := m.fsm.Digest(tick + 1)
		require.False(t, known, "that entry holds no tick")
		digest, known := m.fsm.Digest(tick)
		require.True(t, known)
		return digest
	}
	one, other := after("ses_a"), after("ses_b")
	for table := range one {
		require.Equal(t, table != "revocations", one[table] == other[table], table)
	}
}

// eachField sets one field after the other, also within lists and nested rows, and calls changed after each.
func eachField(v reflect.Value, path string, changed func(path string)) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for i := range v.NumField() {
			eachField(v.Field(i), path+"."+v.Type().Field(i).Name, changed)
		}
		return
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(v.Elem(), path, changed)
		return
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 16, 16))
		eachField(v.Index(0), path, changed)
		return
	case kind == reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"name": path}))
	case kind == reflect.String:
		v.SetString(path)
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(len(path)))
	default:
		v.SetUint(uint64(len(path)))
	}
	changed(path)
}

// hashesOf checks that every stored field of a row changes its hash, and returns the hash after each.
func hashesOf[T any](t *testing.T, hash func(*T) uint64) (hashes []string) {
	row := new(T)
	eachField(reflect.ValueOf(row).Elem(), "", func(path string) {
		now := fmt.Sprintf("%016x", hash(row))
		require.NotContains(t, hashes, now, "the hash of %T ignores %s; add it in rowhash.go", row, path)
		hashes = append(hashes, now)
	})
	return hashes
}

func reflected[T any](row *T) uint64 { return hashRow(row) }

// A row with a new last field still passes through the released hash while eachField fills it.
func TestRowHashesAreTheSameInEveryVersion(t *testing.T) {
	for released, hashes := range map[string][]string{
		"07fe532fe49f8cb7": hashesOf(t, func(a *identity.Agent) uint64 {
			return hashAgent(named[*agentRow]{value: &agentRow{Agent: *a, born: 1}})
		}),
		"e68eb6dea2f107c3": hashesOf(t, func(p *identity.Principal) uint64 {
			return hashPrincipal(named[*principalRow]{value: &principalRow{*p, 1, 2, 3, true}})
		}),
		"d04e74a22d938481": hashesOf(t, func(w *wireRecord) uint64 {
			r, err := w.record()
			require.NoError(t, err)
			return hashDelegation(r)
		}),
		"c934e69b204992c5": hashesOf(t, func(w *wireBar) uint64 { return hashBar(bar{w.Principal, w.Agent, w.Made, w.Barred, w.Liftable}) }),
		"d274d370d8e8a5f8": hashesOf(t, hashRevocation),
		"54b2f1c1ac25baa5": hashesOf(t, reflected[identity.Application]),
		"ae738c0b3b1624fb": hashesOf(t, reflected[identity.Policy]),
		"6755a96b47f8eb44": hashesOf(t, reflected[identity.Approval]),
		"2d8e16e368c4277d": hashesOf(t, reflected[identity.APIToken]),
		"adfee1d138acfb22": hashesOf(t, reflected[identity.JoinToken]),
		"c03e34a856048fb5": hashesOf(t, reflected[identity.Member]),
		"86673ecb722bda4f": hashesOf(t, reflected[identity.SigningKey]),
		"2f3b817b17a76025": hashesOf(t, reflected[identity.TrustedIssuer]),
		"bf25bf871857387b": hashesOf(t, reflected[wireMeta]),
	} {
		require.Contains(t, hashes, released, "nodes of two versions would disagree; put a new field last, and have eachField skip a new nested one")
	}
}

// BenchmarkDigestShare times a command in batches of 512, where it is cheapest, and then the row hashes that it needs.
func BenchmarkDigestShare(b *testing.B) {
	const rows, batch = 100_000, 512
	m := laidOut(b, rows)
	agent, _ := stateOf(m.fsm).agents.work.Min()
	delegation, _ := stateOf(m.fsm).delegations.byID.work.Min()
	session := func(i int) identity.Handle {
		return identity.Handle(testID(identity.PrefixSession, uint64(i)*0x9e3779b97f4a7c15))
	}
	revoked := &identity.Revocation{Handle: session(1), By: "tok_bench"}
	next := rows
	for _, c := range []struct {
		name   string
		body   func(i int) Body
		hashes func() uint64
	}{
		{"delegation", func(i int) Body { return benchDelegation(i, rows) }, func() uint64 { return hashDelegation(delegation) }},
		{"revocation", func(i int) Body { return Revoke{Handles: []identity.Handle{session(i)}} }, func() uint64 { return hashRevocation(revoked) }},
		{"agent", benchAgent, func() uint64 { return hashAgent(agent) }},
		{
			"kill", func(i int) Body {
				return KillAgent{Name: fmt.Sprintf("agent-%07d", i*7919%(rows/10)), KeepActive: true}
			},
			func() uint64 { return hashAgent(agent) + hashAgent(agent) + hashRevocation(revoked) },
		},
	} {
		b.Run(c.name, func(b *testing.B) {
			var applying, hashing time.Duration
			for b.Loop() {
				entries := make([]*raft.Log, batch)
				for i := range entries {
					next++
					entries[i] = m.entry(c.body(next))
				}
				began := time.Now()
				results := m.fsm.ApplyBatch(entries)
				applied := time.Now()
				for range batch {
					c.hashes()
				}
				applying, hashing = applying+applied.Sub(began), hashing+time.Since(applied)
				require.Nil(b, results[0].(Result).Err)
			}
			b.ReportMetric(float64(applying)/float64(b.N*batch), "ns/command")
			b.ReportMetric(100*float64(hashing)/float64(applying), "%digest")
		})
	}
}
