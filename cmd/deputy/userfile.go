package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/deputy-id/deputy/internal/privatefile"
)

// userFile names a private JSON file in the user's configuration folder.
type userFile string

func (f userFile) path() (string, error) {
	folder, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("finding the user's configuration folder: %w", err)
	}
	return filepath.Join(folder, "deputy", string(f)), nil
}

// read leaves into unchanged if the file does not exist.
func (f userFile) read(into any) error {
	path, err := f.path()
	if err != nil {
		return nil // a service's user may have no configuration folder
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s contains a token and others can read it; remove it or run chmod 600 on it", path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s is damaged; remove it: %w", path, err)
	}
	return nil
}

// prepare creates the file's folder.
func (f userFile) prepare() (path string, err error) {
	if path, err = f.path(); err != nil {
		return "", err
	}
	return path, os.MkdirAll(filepath.Dir(path), 0o700)
}

func (f userFile) write(content any) (path string, err error) {
	if path, err = f.prepare(); err != nil {
		return "", err
	}
	text, err := json.Marshal(content)
	if err != nil {
		return "", err
	}
	return path, privatefile.Replace(path, append(text, '\n'))
}
