package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// question is a request whose answer another build must give as well.
type question struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Form   string `json:"form,omitempty"`   // sent with the credentials of Client
	Client secret `json:"client,omitzero"`  // an application
	Body   any    `json:"body,omitempty"`   // sent as JSON
	Member string `json:"member,omitempty"` // the only part of the answer that is to stay
	Grows  bool   `json:"grows,omitempty"`  // a cluster that is in use adds to the list
}

func (q *question) String() string { return q.Method + " " + q.Path + " " + q.Form }

// answered is a question with what a released build has answered.
type answered struct {
	question
	Status int             `json:"status"`
	Answer json.RawMessage `json:"answer"`
}

// questionsAbout are about all that a cluster holds: every list, single objects and tokens. Of the audit trail they are
// about what it had by the given time.
func questionsAbout(all []*features, until string) []question {
	var list []question
	for _, path := range []string{
		"agents", "principals", "applications", "delegations", "revocations", "policies", "approvals", "api-tokens", "trusted-issuers",
	} {
		list = append(list, question{Method: http.MethodGet, Path: "/api/v1/" + path + "?limit=1000", Grows: true})
	}
	list = append(list,
		question{Method: http.MethodGet, Path: "/api/v1/settings"},
		question{Method: http.MethodGet, Path: "/.well-known/jwks.json", Member: "keys", Grows: true},
		question{Method: http.MethodGet, Path: "/api/v1/audit?order=oldest&limit=1000&to=" + url.QueryEscape(until), Member: "records", Grows: true},
	)
	for _, f := range all {
		for _, path := range f.Objects {
			list = append(list, question{Method: http.MethodGet, Path: path})
			if strings.HasPrefix(path, "/api/v1/agents/") {
				list = append(list, question{Method: http.MethodGet, Path: path + "/access"})
			}
		}
		for _, tokens := range []map[string]string{f.Live, f.Dead} {
			for _, name := range slices.Sorted(maps.Keys(tokens)) {
				list = append(list,
					question{Method: http.MethodPost, Path: "/oauth2/introspect", Client: f.Application, Form: url.Values{"token": {tokens[name]}}.Encode()},
					question{Method: http.MethodPost, Path: "/api/v1/tokens/explain", Body: map[string]string{"token": tokens[name]}},
				)
			}
		}
	}
	return list
}

// put asks a node, as an admin or as an application.
func (q *question) put(ctx context.Context, a *asker, token string) (reply, error) {
	if q.Form != "" {
		return a.send(ctx, q.Method, q.Path, formType, q.Form, basic(q.Client.credentials()))
	}
	if q.Body == nil {
		return a.send(ctx, q.Method, q.Path, "", "", bearer(token))
	}
	text, err := json.Marshal(q.Body)
	if err != nil {
		return reply{}, err
	}
	return a.send(ctx, q.Method, q.Path, "application/json", string(text), bearer(token))
}

// record puts all questions to a node.
func record(t *testing.T, a *asker, token string, questions []question) []answered {
	t.Helper()
	var all []answered
	for _, q := range questions {
		got, err := q.put(within(t, requestWait), a, token)
		require.NoError(t, err, "%s", &q)
		require.Less(t, got.status, 500, "%s: %s", &q, got.body)
		all = append(all, answered{question: q, Status: got.status, Answer: got.body})
	}
	return all
}

// comparison is what an answer may differ in from the recorded one. A newer build may always say more of an object.
type comparison struct {
	inUse  bool     // lists that grow may have
	except []string // names of members that may have changed
}

// differences puts the recorded questions again, and says what is missing in the answers or has changed.
func (c *comparison) differences(t *testing.T, a *asker, token string, recorded []answered) []string {
	t.Helper()
	var found []string
	for _, was := range recorded {
		got, err := was.put(within(t, requestWait), a, token)
		require.NoError(t, err, "%s", &was.question)
		if got.status != was.Status {
			found = append(found, fmt.Sprintf("%s at %s: %d, was %d: %.300s", &was.question, a.node, got.status, was.Status, got.body))
			continue
		}
		for _, d := range c.compare(t, &was, got.body) {
			found = append(found, fmt.Sprintf("%s at %s: %s", &was.question, a.node, d))
		}
	}
	return found
}

// requireNone fails with the first of the differences, one a line.
func requireNone(t *testing.T, found []string) {
	t.Helper()
	const shown = 20
	if len(found) > 0 {
		require.Fail(t, fmt.Sprintf("%d differences", len(found)), "%s", strings.Join(found[:min(shown, len(found))], "\n"))
	}
}

// compare holds an answer against the recorded one. Of refusals the code counts, and not the wording.
func (c *comparison) compare(t *testing.T, was *answered, now []byte) []string {
	t.Helper()
	before, after := parseAnswer(t, was.Answer), parseAnswer(t, now)
	member := was.Member
	if was.Status >= 400 {
		member = "type"
	}
	if member != "" {
		before, after = before.(map[string]any)[member], after.(map[string]any)[member]
	}
	if items, ok := before.([]any); ok && c.inUse && was.Grows {
		return c.absent(items, after)
	}
	return c.changes("", before, after)
}

func parseAnswer(t *testing.T, text []byte) (value any) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&value), "%.300s", text)
	return value
}

// absent lists the items that a list has no more, or not as they were. Their order stays.
func (c *comparison) absent(before []any, after any) []string {
	var found []string
	rest, _ := after.([]any)
	for i, item := range before {
		same := slices.IndexFunc(rest, func(now any) bool { return len(c.changes("", item, now)) == 0 })
		if same < 0 {
			found = append(found, fmt.Sprintf("/%d is gone or has changed, was %v", i, item))
			continue
		}
		rest = rest[same+1:]
	}
	return found
}

// changes lists what of before is not the same in after. Objects may have more members, lists no more items.
func (c *comparison) changes(at string, before, after any) []string {
	var found []string
	switch before := before.(type) {
	case map[string]any:
		members, ok := after.(map[string]any)
		if !ok {
			return []string{fmt.Sprintf("%s was an object and is %v", at, after)}
		}
		for _, name := range slices.Sorted(maps.Keys(before)) {
			now, ok := members[name]
			switch {
			case !ok:
				found = append(found, fmt.Sprintf("%s/%s is gone, was %v", at, name, before[name]))
			case !slices.Contains(c.except, name):
				found = append(found, c.changes(at+"/"+name, before[name], now)...)
			}
		}
	case []any:
		items, ok := after.([]any)
		if !ok || len(items) != len(before) {
			return []string{fmt.Sprintf("%s had %d items: %v, now %v", at, len(before), before, after)}
		}
		for i, item := range before {
			found = append(found, c.changes(fmt.Sprintf("%s/%d", at, i), item, items[i])...)
		}
	default:
		if before != after {
			return []string{fmt.Sprintf("%s was %v and is %v", at, before, after)}
		}
	}
	return found
}
