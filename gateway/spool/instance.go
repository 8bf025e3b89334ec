package spool

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/deputy-id/deputy/internal/privatefile"
)

const (
	instancesFile = "instances.json"
	maxPrevious   = 16 // the limit of wire.GatewayRegistration.Replaces
)

// lockFolder returns the open folder. Its lock ends with the process, even after kill -9.
func lockFolder(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = fmt.Errorf("%w; stop it, or give this gateway its own folder", ErrInUse)
	}
	if err != nil {
		return nil, errors.Join(err, folder.Close())
	}
	return folder, nil
}

// recordInstance reads the ids of earlier processes, and adds this one.
func (s *Spool) recordInstance() error {
	var stored struct {
		Instances []string `json:"instances"` // newest first
	}
	path := filepath.Join(s.options.Dir, instancesFile)
	content, err := os.ReadFile(path)
	if unlessMissing(err) != nil {
		return err
	}
	if err == nil && privatefile.DecodeJSON(content, &stored) != nil {
		s.reportDamage(path, 0, len(content))
		stored.Instances = nil
	}
	s.previous = stored.Instances[:min(len(stored.Instances), maxPrevious)]
	stored.Instances = append([]string{s.instance}, s.previous...)
	if content, err = json.Marshal(stored); err != nil {
		return err
	}
	return privatefile.Replace(path, privatefile.SumJSON(content))
}
