package api

import (
	"encoding/json"
)

// MergePatch applies an RFC 7396 patch to the request form of an object and reads the outcome strictly, so that
// a patch can't name a field which a create could not.
func MergePatch[T any](current T, patch []byte) (T, error) {
	var merged T
	change, err := decodeObject(patch)
	if err != nil {
		return merged, err
	}
	var target any
	if err := json.Unmarshal(EncodeJSON(current), &target); err != nil {
		return merged, err
	}
	err = decode(EncodeJSON(merge(target, change)), &merged)
	return merged, err
}

// merge is the algorithm of RFC 7396 section 2. Its depth is that of the patch, which the reader bounds.
func merge(target, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	object, ok := target.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	for name, change := range changes {
		if change == nil {
			delete(object, name)
			continue
		}
		object[name] = merge(object[name], change)
	}
	return object
}
