package main

import "os"

const devAccessFile userFile = "dev.json"

const devAccessDescription = "deputy/dev.json in your configuration folder ($XDG_CONFIG_HOME or ~/.config)"

// devAccess is where a development node runs, and its root token. `deputy server --dev` writes it for the
// commands of the same user and removes it at its end.
type devAccess struct {
	Address string `json:"address"`
	Token   string `json:"token"`
}

// readDevAccess returns nil where no development node of this user runs.
func readDevAccess() (*devAccess, error) {
	var access *devAccess
	if err := devAccessFile.read(&access); err != nil {
		return nil, err
	}
	return access, nil
}

func (d *devAccess) write() (path string, err error) { return devAccessFile.write(d) }

// remove takes the file away, unless another node has put its own there since.
func (d *devAccess) remove() {
	now, err := readDevAccess()
	if err != nil || now == nil || *now != *d {
		return
	}
	if path, err := devAccessFile.path(); err == nil {
		_ = os.Remove(path) // a stale file only names a node that is gone
	}
}
