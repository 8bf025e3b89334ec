package mcp

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
)

// maxTasks bounds the remembered tasks of a route, at about 250 bytes each. A forgotten task is still protected by its seal.
const maxTasks = 16384

// task is what this process knows about work that outlives its request.
type task struct {
	origin
	stopped bool
	watcher *Call // stays open while the task runs, so that a stop finds it
}

type taskKey [sha256.Size]byte

func keyOfTask(caller *guard.Caller, id string) taskKey {
	o := ownerOf(caller)
	return sha256.Sum256([]byte(strings.Join([]string{o.agent, o.subject, o.principal, id}, "\x00")))
}

// taskTable keeps the latest tasks. Enforcer.mu guards it.
type taskTable struct {
	byKey map[taskKey]*task
	order []taskKey
}

func (t *taskTable) put(key taskKey, entry *task) {
	if t.byKey[key] == nil {
		if t.order = append(t.order, key); len(t.order) > maxTasks {
			delete(t.byKey, t.order[0])
			t.order = t.order[1:]
		}
	}
	t.byKey[key] = entry
}

func (e *Enforcer) findTask(caller *guard.Caller, id string) (task, bool) {
	key := keyOfTask(caller, id)
	e.mu.Lock()
	defer e.mu.Unlock()
	if t := e.tasks.byKey[key]; t != nil {
		found := *t
		found.stopped = t.stopped || t.outdated(caller)
		return found, true
	}
	return task{}, false
}

// learnTask remembers a task of another process, so that replies give it the same id.
func (e *Enforcer) learnTask(caller *guard.Caller, id string, o origin) {
	key := keyOfTask(caller, id)
	e.mu.Lock()
	defer e.mu.Unlock()
	if o.known() && e.tasks.byKey[key] == nil {
		e.tasks.put(key, &task{origin: o})
	}
}

// endTask closes the call that watches a task.
func (e *Enforcer) endTask(caller *guard.Caller, id string, code identity.Code) {
	if t, _ := e.findTask(caller, id); t.watcher != nil {
		t.watcher.settle(code)
	}
}

// unsealTasks restores the server's task ids in a message, and returns the scopes that started those tasks.
func (e *Enforcer) unsealTasks(caller *guard.Caller, m *Message) (needs []need, _ *Refusal) {
	if !m.namesTasks {
		return nil, nil
	}
	root := valueOf(m.Data)
	params := root.get("params")
	places := []value{params.get("taskId"), params.get("_meta", metaTask, "taskId"), root.get("result", "_meta", metaTask, "taskId")}
	var changes edits
	for i, place := range slices.AppendSeq(places, params.get("notifications", "taskIds").elements) {
		id, sealed, ok := e.unsealTaskID(caller, place.text())
		if !place.present() || !ok && !m.IsRequest() { // responses and notifications may name the client's own tasks
			continue
		}
		e.learnTask(caller, id, sealed)
		t, _ := e.findTask(caller, id)
		if !ok || m.IsRequest() && (t.stopped || sealed.outdated(caller)) {
			return nil, unknown(kindTask, place.text())
		}
		// A task of unknown origin has no rule. The only agent of a server may still read and cancel it.
		if o := cmp.Or(t.origin, sealed); o.known() || m.updatesTask() || e.key != nil && m.IsRequest() {
			needs = append(needs, need{kindTask, cmp.Or(o.tool, id), o.scope})
		}
		if i == 0 {
			m.task = id
		}
		changes.replace(place, quote(id))
	}
	m.Data = changes.apply(m.Data)
	return needs, nil
}

// taskState is a server's report on a task.
type taskState struct {
	id   string
	over bool
	code identity.Code
	ttl  time.Duration // 0: unlimited
}

func readTask(object value) taskState {
	s := taskState{id: object.get("taskId").text()}
	switch status := object.get("status").text(); {
	case status == "failed", object.get("result", "isError").is("true"):
		s.over, s.code = true, guard.CodeToolError
	case status == "cancelled":
		s.over, s.code = true, guard.CodeAgentLeft
	case status == "completed":
		s.over = true
	}
	for _, name := range []string{"ttl", "ttlMs"} {
		if ms, ok := object.get(name).integer(); ok && ms > 0 {
			s.ttl = time.Duration(min(ms, maxTaskWatch.Milliseconds())) * time.Millisecond
		}
	}
	return s
}
