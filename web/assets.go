package web

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"sync"
)

const assetsPath = "/console/assets/"

var assetTypes = map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}

var assetsVersion = sync.OnceValue(func() string {
	hash := sha256.New()
	entries, _ := files.ReadDir("assets") // embedded files are always readable
	for _, entry := range entries {
		content, _ := files.ReadFile("assets/" + entry.Name())
		hash.Write(content)
	}
	return hex.EncodeToString(hash.Sum(nil)[:6])
})

func serveAsset(r *Request) error {
	name := r.PathValue("name")
	content, err := files.ReadFile("assets/" + name)
	if err != nil {
		return notFound(r)
	}
	// During an upgrade, a page may ask for another node's version. It gets this one, but must not keep it.
	if r.FormValue("v") == assetsVersion() {
		r.w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	r.send(assetTypes[path.Ext(name)], content)
	return nil
}
