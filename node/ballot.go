package node

import (
	"slices"

	"github.com/deputy-id/deputy/proofs"
)

// ballot gathers what keepers say of the use of one assertion.
type ballot struct {
	tenures []tenure
	answers []answer // one of each keeper at most
}

func (b *ballot) add(a answer) { b.answers = append(b.answers, a) }

// keepers lists each once.
func (b *ballot) keepers() (all []keeper) {
	for _, t := range b.tenures {
		for _, k := range t.keepers {
			if !slices.Contains(all, k) {
				all = append(all, k)
			}
		}
	}
	return all
}

// result is Fresh once a majority of each set of keepers says so. The use is refused as soon as that can't come any more.
func (b *ballot) result() (verdict proofs.Verdict, done bool) {
	if b.majorities(func(v proofs.Verdict, answered bool) bool { return answered && v == proofs.Fresh }) {
		return proofs.Fresh, true
	}
	if b.majorities(func(v proofs.Verdict, answered bool) bool { return !answered || v == proofs.Fresh }) {
		return proofs.Undecided, false
	}
	return b.refusal(), true
}

// missing is how many more have to agree.
func (b *ballot) missing() int {
	if len(b.tenures) > 1 {
		return len(b.keepers()) // each set wants its own majority
	}
	n := len(b.tenures[0].keepers)/2 + 1
	for _, a := range b.answers {
		if a.verdict == proofs.Fresh {
			n--
		}
	}
	return n
}

// with is the result where no more answers come, except for those of older members. They remember their own uses and no others,
// and so agree to all. They count last, as the others may know better.
func (b *ballot) with(older []answer) proofs.Verdict {
	b.answers = append(b.answers, older...)
	if verdict, done := b.result(); done {
		return verdict
	}
	return b.refusal()
}

// refusal says why there is no majority: what the client can change by itself comes first.
func (b *ballot) refusal() proofs.Verdict {
	reported := func(v proofs.Verdict) bool {
		return slices.ContainsFunc(b.answers, func(a answer) bool { return a.verdict == v })
	}
	switch {
	case reported(proofs.Used):
		return proofs.Used
	case !b.majorities(func(v proofs.Verdict, _ bool) bool { return v != proofs.Unknown }):
		return proofs.Unknown // also where the silent ones could speak
	case reported(proofs.Full):
		return proofs.Full
	}
	return proofs.Undecided
}

// majorities reports whether more than half of each set of keepers count.
func (b *ballot) majorities(counts func(v proofs.Verdict, answered bool) bool) bool {
	for _, t := range b.tenures {
		n := 0
		for _, k := range t.keepers {
			i := slices.IndexFunc(b.answers, func(a answer) bool { return a.member == k.id })
			if i < 0 && counts(proofs.Undecided, false) || i >= 0 && counts(b.answers[i].verdict, true) {
				n++
			}
		}
		if 2*n <= len(t.keepers) {
			return false
		}
	}
	return true
}
