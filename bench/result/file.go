package result

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// maxFile bounds what is read: a day of seconds for ten subjects has about 10 MiB.
const maxFile = 64 << 20

// ErrNewer means that a file was written by a later version of this program.
var ErrNewer = errors.New("written by a newer version of deputy")

// ErrNoResult means that a file holds something else.
var ErrNoResult = errors.New("not a benchmark's result")

// Write writes the result as one JSON document. It sets its kind and version.
func (r *Result) Write(w io.Writer) error {
	r.Kind, r.Version, r.Runs = Kind, Version, max(1, r.Runs)
	if err := r.Check(); err != nil {
		return fmt.Errorf("BUG: the result contradicts itself: %w", err)
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}

// Read reads what Write wrote.
func Read(in io.Reader) (*Result, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFile {
		return nil, fmt.Errorf("it has more than %d MiB", maxFile>>20)
	}
	var head struct {
		Kind    string `json:"kind"`
		Version int    `json:"version"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
	}
	switch {
	case head.Kind != Kind:
		return nil, fmt.Errorf("%w: its kind is %q, where %q is expected (deputy bench … --json FILE writes one)", ErrNoResult, head.Kind, Kind)
	case head.Version > Version:
		return nil, fmt.Errorf("%w: it has version %d, and this one reads up to %d; upgrade deputy to read it", ErrNewer, head.Version, Version)
	case head.Version < 1:
		return nil, fmt.Errorf("%w: its version is %d; versions begin at 1", ErrNoResult, head.Version)
	}
	r := new(Result)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
	}
	r.Runs = max(1, r.Runs)
	if err := r.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
	}
	return r, nil
}

// ReadFile reads one result.
func ReadFile(name string) (*Result, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := Read(f)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", name, err)
	}
	return r, nil
}

// ReadAll reads files, and the .json files of folders, in order. In a folder it skips documents that are not results.
func ReadAll(names ...string) (results []*Result, _ error) {
	for _, name := range names {
		entries, notFolder := os.ReadDir(name)
		var files []string
		if notFolder != nil {
			files = []string{name} // ReadFile reports a name that can't be read at all
		}
		for _, entry := range entries {
			if !entry.IsDir() && filepath.Ext(entry.Name()) == ".json" {
				files = append(files, filepath.Join(name, entry.Name()))
			}
		}
		before := len(results)
		for _, file := range files {
			if r, err := ReadFile(file); err == nil {
				results = append(results, r)
			} else if file == name || !errors.Is(err, ErrNoResult) {
				return nil, err
			}
		}
		if len(results) == before {
			return nil, fmt.Errorf("folder %s holds no result (deputy bench … --json FILE writes one)", name)
		}
	}
	return results, nil
}
