package fsm

import "unique"

// texts shares the memory of texts that come again and again, such as reasons. It is bounded by starting
// over, and is no part of the state: two replicas may share differently.
type texts struct {
	seen    map[string]string
	lists   map[string][]string // by their entries, each with a zero byte behind it
	handles map[string]unique.Handle[string]
}

const maxTexts = 4096

func (t *texts) intern(text string) string {
	if text == "" {
		return ""
	}
	if shared, ok := t.seen[text]; ok {
		return shared
	}
	if t.seen == nil || len(t.seen) >= maxTexts {
		t.seen = make(map[string]string)
	}
	t.seen[text] = text
	return text
}

// internList is intern for a short list. The shared one has no room behind it, so that to append is to copy.
func (t *texts) internList(list []string) []string {
	if len(list) == 0 {
		return list
	}
	var key []byte
	for _, text := range list {
		key = append(append(key, text...), 0)
	}
	if shared, ok := t.lists[string(key)]; ok {
		return shared
	}
	if t.lists == nil || len(t.lists) >= maxTexts {
		t.lists = make(map[string][]string)
	}
	shared := make([]string, len(list))
	for i, text := range list {
		shared[i] = t.intern(text)
	}
	t.lists[string(key)] = shared
	return shared
}

// text is intern for bytes. It allocates only for a new text.
func (t *texts) text(b []byte) string {
	if text, ok := t.seen[string(b)]; ok {
		return text
	}
	return t.intern(string(b))
}

// short is text for names and the like. What is long is not kept.
func (t *texts) short(b []byte) string {
	const most = 256
	if len(b) > most {
		return string(b)
	}
	return t.text(b)
}

func (t *texts) handle(b []byte) unique.Handle[string] {
	if h, ok := t.handles[string(b)]; ok {
		return h
	}
	if t.handles == nil || len(t.handles) >= maxTexts {
		t.handles = make(map[string]unique.Handle[string])
	}
	h := unique.Make(string(b))
	t.handles[h.Value()] = h
	return h
}
