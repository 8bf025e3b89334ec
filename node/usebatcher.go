package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/deputy-id/deputy/cluster"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/proofs"
)

const (
	// usesTogether bounds one call.
	usesTogether = 256
	// useCalls are under way to one member at most. Questions that come meanwhile wait and go together: under load a call
	// costs more than what it carries.
	useCalls = 2
	// usesWaiting bounds them. There are no more where the member answers.
	usesWaiting = 4096
)

// question asks one member for what it remembers of a use.
type question struct {
	use     proofs.Use
	answers chan<- answer // buffered
}

// answer is what that member says, proofs.Undecided where it says nothing.
type answer struct {
	member  string
	verdict proofs.Verdict
	older   bool // its build knows no such question
}

// wireUse is a use on its way to another member.
type wireUse struct {
	Key    []byte `json:"key"`
	Until  int64  `json:"until"`
	Issued int64  `json:"issued,omitempty"`
	Nonce  string `json:"nonce,omitempty"`
}

func (w *wireUse) use() (u proofs.Use) {
	copy(u.Key[:], w.Key)
	u.Until, u.Issued, u.Nonce = identity.Instant(w.Until), identity.Instant(w.Issued), w.Nonce
	return u
}

// useBatcher carries questions to one member.
type useBatcher struct {
	member string
	call   func(ctx context.Context, member, method string, body []byte) ([]byte, error)

	mu      sync.Mutex
	waiting []question
	calls   int
}

// ask has the question answered, now or later. It never blocks.
func (l *useBatcher) ask(q question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == usesWaiting {
		q.answers <- answer{member: l.member}
		return
	}
	l.waiting = append(l.waiting, q)
	if l.calls < useCalls {
		l.calls++
		go l.carry()
	}
}

// carry makes calls until nothing waits.
func (l *useBatcher) carry() {
	for {
		l.mu.Lock()
		n := min(len(l.waiting), usesTogether)
		if n == 0 {
			l.calls--
			l.mu.Unlock()
			return
		}
		questions := l.waiting[:n:n]
		l.waiting = l.waiting[n:]
		l.mu.Unlock()
		verdicts, err := l.put(questions)
		for i, q := range questions {
			a := answer{member: l.member, older: errors.Is(err, cluster.ErrUnknownMethod)}
			if err == nil {
				a.verdict = proofs.Verdict(verdicts[i])
			}
			q.answers <- a
		}
	}
}

func (l *useBatcher) put(questions []question) ([]byte, error) {
	uses := make([]wireUse, len(questions))
	for i := range questions {
		u := &questions[i].use
		uses[i] = wireUse{Key: u.Key[:], Until: int64(u.Until), Issued: int64(u.Issued), Nonce: u.Nonce}
	}
	body, err := json.Marshal(uses)
	if err != nil {
		return nil, fmt.Errorf("encoding a question about one-time statements: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), useWait)
	defer cancel()
	verdicts, err := l.call(ctx, l.member, methodOneTime, body)
	if err == nil && len(verdicts) != len(questions) {
		return nil, fmt.Errorf("member %s answered %d of %d questions about one-time statements", l.member, len(verdicts), len(questions))
	}
	return verdicts, err
}
