// Package testbinary makes the deputy binary that tests drive from outside.
package testbinary

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

const command = "github.com/deputy-id/deputy/cmd/deputy"

// Workshop builds the binary when it is first asked for, once for all tests of a process. It is built without the race
// detector, whatever the tests are: each package that it is made of has tests of its own.
type Workshop struct {
	once   sync.Once
	folder string
	path   string
	err    error
}

// Run has the tests run, and removes what was built for them.
func (w *Workshop) Run(tests func() int) int {
	defer func() { _ = os.RemoveAll(w.folder) }()
	return tests()
}

// Binary returns the path of the binary. Where the environment names one as DEPUTY_BIN, that is taken.
func (w *Workshop) Binary() (path string, err error) {
	w.once.Do(func() { w.path, w.err = w.build() })
	return w.path, w.err
}

func (w *Workshop) build() (path string, err error) {
	if err := listSources(); err != nil {
		return "", err
	}
	if path := os.Getenv("DEPUTY_BIN"); path != "" {
		return filepath.Abs(path)
	}
	if w.folder, err = os.MkdirTemp("", "deputy-test-"); err != nil {
		return "", err
	}
	path = filepath.Join(w.folder, "deputy")
	return path, new(Source).Build(path)
}

// listSources lists the folders of the module. The go command keeps the result of a test until something changes that the
// test has read, and what a binary is made of is read by another process.
func listSources() error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	for {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			break
		}
		parent := filepath.Dir(root)
		if parent == root {
			return errors.New("no folder above this one has a go.mod")
		}
		root = parent
	}
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // somebody's temporary file
		}
		if err == nil && entry.IsDir() && path != root && (entry.Name()[0] == '.' || entry.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	})
}
