package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPairCommandsNameTheUser(t *testing.T) {
	n := anything(t)
	require.Equal(t, exitDone, deputy(t, "", "agent", "kill", "a-1", "--principal", "u@x").code)
	require.JSONEq(t, `{"principal":"u@x"}`, n.last(t).body)
	require.Equal(t, exitUsage, deputy(t, "", "agent", "kill", "a-1", "--principal", "").code)
	require.Equal(t, exitDone, deputy(t, "", "agent", "activate", "a-1", "--principal", "u@x").code)
	require.Equal(t, "/api/v1/agents/a-1/principals/u@x/activate", n.last(t).path)
}

func TestConfirmationCountsTheUsers(t *testing.T) {
	n := newFakeNode(t, map[string]http.HandlerFunc{"POST /api/v1/agents/a-1/revoke": answer(killFenced)})
	for typed, proceeds := range map[string]bool{"y\n": true, "YES\n": true, "\n": false, "no\n": false, "": false} {
		var shown strings.Builder
		a := &app{in: strings.NewReader(typed), err: &shown}
		require.Equal(t, proceeds, a.confirmKill(t.Context(), "a-1") == nil, typed)
		require.Contains(t, shown.String(), "for 198 users")
		require.Equal(t, "dry_run=true", n.last(t).query)
	}
}

func TestFenceCommandPollsOnlyWithWait(t *testing.T) {
	var polls atomic.Int32
	newFakeNode(t, map[string]http.HandlerFunc{"GET /api/v1/fences/7": func(w http.ResponseWriter, r *http.Request) {
		if polls.Add(1) > 2 {
			answer(killFenced)(w, r)
			return
		}
		answer(`{"committed":true,"now":"2026-04-17T08:00:00.000Z","nodes":[{"id":"n1","state":"waiting","latest":"2026-04-17T08:00:09.000Z"}]}`)(w, r)
	}})
	require.Contains(t, deputy(t, "", "fence", "7").out, "waiting, at most 9.0 s more")
	require.Regexp(t, `Fenced +yes`, deputy(t, "", "fence", "7", "--wait").out)
	require.Equal(t, exitUsage, deputy(t, "", "fence", "x").code)
}
