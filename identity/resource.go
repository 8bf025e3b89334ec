package identity

import (
	"fmt"
	"slices"
	"strings"
)

// ResourceKey returns what the spellings of one URI have in common: scheme and host in any case, the scheme's own port
// written out or not, and an empty path with or without its slash (RFC 3986 sections 6.2.2.1 and 6.2.3). It is for lookups
// only: a token's audience is spelled as the application was registered.
func ResourceKey(uri string) string {
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		return uri
	}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	host, path := rest[:end], rest[end:]
	if path == "/" {
		uri, path = uri[:len(uri)-1], ""
	}
	port := ""
	switch {
	case strings.EqualFold(scheme, "https"):
		port = ":443"
	case strings.EqualFold(scheme, "http"):
		port = ":80"
	}
	user := host[:strings.LastIndexByte(host, '@')+1] // whose case counts
	bare := strings.ToLower(strings.TrimSuffix(host[len(user):], port))
	scheme = strings.ToLower(scheme)
	if strings.HasPrefix(uri, scheme) && host[len(user):] == bare {
		return uri
	}
	return scheme + "://" + user + bare + path
}

// ResourceKeys returns the distinct keys of the application's audience and addresses.
func (a *Application) ResourceKeys() []string {
	keys := []string{ResourceKey(a.Audience)}
	for _, address := range a.Addresses {
		if key := ResourceKey(address); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// HasResource reports whether the URI is the application's audience or one of its addresses, in any spelling.
func (a *Application) HasResource(uri string) bool {
	key := ResourceKey(uri)
	return key == ResourceKey(a.Audience) || slices.ContainsFunc(a.Addresses, func(address string) bool { return key == ResourceKey(address) })
}

func (v *violations) addresses(pointer string, list []string) {
	if len(list) > MaxAddresses {
		v.add(pointer, "has %d entries; at most %d are allowed", len(list), MaxAddresses)
		return
	}
	for i, address := range list {
		v.uri(fmt.Sprintf("%s/%d", pointer, i), address, MaxAudienceLength)
	}
}
