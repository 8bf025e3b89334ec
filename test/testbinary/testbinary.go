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
	root, err := repositoryRoot()
	if err != nil {
		return "", err
	}
	if err := listSources(root); err != nil {
		return "", err
	}
	if path := os.Getenv("DEPUTY_BIN"); path != "" {
		return filepath.Abs(path)
	}
	if w.folder, err = os.MkdirTemp("", "deputy-test-"); err != nil {
		return "", err
	}
	path = filepath.Join(w.folder, "deputy")
	return path, (&Source{Dir: root}).Build(path)
}

// repositoryRoot returns the folder of the product's module. The calling test may be in a module below it.
func repositoryRoot() (string, error) {
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(root, "go.work")); err == nil {
			return root, nil
		}
		parent := filepath.Dir(root)
		if parent == root {
			return "", errors.New("no folder above this one has a go.work")
		}
		root = parent
	}
}

// listSources reads all source folders, so that a change in them invalidates the cached test result.
// The go command tracks only what the test process reads, and another process builds the binary.
func listSources(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a temporary file
		}
		if err == nil && entry.IsDir() && path != root && (entry.Name()[0] == '.' || entry.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	})
}
