package main

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/deputy-id/deputy/bench"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const profilesFile userFile = "profiles.json"

// profile is a cluster and the user's credential for it.
type profile struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	CAFile    string   `json:"ca_file,omitempty"`
	savedCredential
}

// savedCredential is zero after a logout.
type savedCredential struct {
	Token   string           `json:"token,omitempty"`
	SignIn  bool             `json:"sign_in,omitempty"` // false for an API token, which other programs may use too
	User    string           `json:"user,omitempty"`
	Expires identity.Instant `json:"expires_at,omitzero"`
}

func (p *profile) has(address string) bool {
	return slices.ContainsFunc(p.Addresses, func(own string) bool { return sameAddress(own, address) })
}

// covers reports whether the credential may go to all the addresses.
func (p *profile) covers(addresses []string) bool {
	return !slices.ContainsFunc(addresses, func(address string) bool { return !p.has(address) })
}

func (p *profile) options() (client.Options, error) {
	o := client.Options{Addresses: p.Addresses, Token: p.Token, UserAgent: "deputy/" + version()}
	if p.CAFile == "" {
		return o, nil
	}
	trust, err := readCAFile(p.CAFile)
	if err != nil {
		return o, fmt.Errorf("reading the CA file %s of profile %s: %w; set another with `deputy login --ca-file`", p.CAFile, p.Name, err)
	}
	const dialTimeout = 2 * time.Second // as in package client, to leave time for the next node
	o.Transport = &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: trust, TLSHandshakeTimeout: dialTimeout,
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, IdleConnTimeout: time.Minute,
	}
	return o, nil
}

func (p *profile) connect() (*client.Client, error) {
	o, err := p.options()
	if err != nil {
		return nil, err
	}
	return newClient(o)
}

func readCAFile(path string) (*tls.Config, error) {
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return bench.Trusting(pem)
}

// profiles is the content of profilesFile.
type profiles struct {
	Current string    `json:"current,omitempty"`
	All     []profile `json:"profiles"`
}

func readProfiles() (*profiles, error) {
	saved := &profiles{}
	return saved, profilesFile.read(saved)
}

// updateProfiles changes the file under a lock, so that logins in two terminals both survive.
func updateProfiles(change func(*profiles) error) error {
	path, err := profilesFile.prepare()
	if err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(filepath.Dir(path), "profiles.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("locking %s: %w", lock.Name(), err)
	}
	saved, err := readProfiles()
	if err != nil {
		return err
	}
	if err := change(saved); err != nil {
		return err
	}
	_, err = profilesFile.write(saved)
	return err
}

// find returns nil for an unknown name.
func (s *profiles) find(name string) *profile {
	if i := slices.IndexFunc(s.All, func(p profile) bool { return p.Name == name }); i >= 0 {
		return &s.All[i]
	}
	return nil
}

// remove returns the removed profile, or a zero one. It never makes another cluster the current one.
func (s *profiles) remove(name string) (removed profile) {
	if p := s.find(name); p != nil {
		removed = *p
	}
	s.All = slices.DeleteFunc(s.All, func(p profile) bool { return p.Name == name })
	if s.Current == name {
		s.Current = ""
	}
	return removed
}

func unknownProfile(name string) error {
	return usagef("there is no profile %q; see `deputy profile list`, or create it with `deputy login --profile NAME --addr ADDRESS`", name)
}
