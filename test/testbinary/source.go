package testbinary

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Source is a tree of this project's source.
type Source struct {
	Dir   string // of go.mod
	Edits []Edit // made in copies: the tree stays as it is
}

// Edit replaces a text that a file must hold exactly once.
type Edit struct{ File, Old, New string }

// Extract writes the source of a commit into an empty folder. The repository must have the commit in its history.
func Extract(repository, commit, into string) error {
	archive := exec.Command("git", "archive", "--format=tar", commit)
	archive.Dir = repository
	var text, complaint bytes.Buffer
	archive.Stdout, archive.Stderr = &text, &complaint
	if err := archive.Run(); err != nil {
		return fmt.Errorf("commit %s is not in the history here, and its source is needed; fetch the whole history, such as by `git fetch --unshallow`: %w\n%s",
			commit, err, &complaint)
	}
	return unpack(&text, into)
}

func unpack(archive io.Reader, into string) error {
	for r := tar.NewReader(archive); ; {
		entry, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the source: %w", err)
		}
		if entry.Typeflag != tar.TypeReg {
			continue
		}
		path := filepath.Join(into, entry.Name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		content, err := io.ReadAll(r)
		if err != nil {
			return fmt.Errorf("reading the source of %s: %w", entry.Name, err)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return err
		}
	}
}

// Build makes the binary at path, without the race detector. It inherits GOFLAGS, so it shares the tests' build cache.
func (s *Source) Build(path string) error {
	arguments := []string{"build", "-race=false", "-buildvcs=false", "-o", path}
	if len(s.Edits) > 0 {
		overlay, err := s.overlay(path + ".edits")
		if err != nil {
			return err
		}
		arguments = append(arguments, "-overlay", overlay)
	}
	build := exec.Command("go", append(arguments, command)...)
	build.Dir = s.Dir
	build.Env = append(os.Environ(), "GOWORK=off") // the tree's own go.mod selects the libraries
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building deputy: %w\n%s", err, out)
	}
	return nil
}

// overlay writes the edited files into a folder, and the list by which the compiler takes them for the originals.
func (s *Source) overlay(into string) (list string, err error) {
	root, err := filepath.Abs(s.Dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(into, 0o700); err != nil {
		return "", err
	}
	texts := map[string]string{}
	for _, e := range s.Edits {
		if _, ok := texts[e.File]; !ok {
			text, err := os.ReadFile(filepath.Join(root, e.File))
			if err != nil {
				return "", err
			}
			texts[e.File] = string(text)
		}
		if n := strings.Count(texts[e.File], e.Old); n != 1 {
			return "", fmt.Errorf("%s has this text %d times, and must have it once: %s", e.File, n, e.Old)
		}
		texts[e.File] = strings.Replace(texts[e.File], e.Old, e.New, 1)
	}
	replace := map[string]string{}
	for file, text := range texts {
		edited := filepath.Join(into, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(edited, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = edited
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	list = filepath.Join(into, "overlay.json")
	return list, os.WriteFile(list, text, 0o600)
}
