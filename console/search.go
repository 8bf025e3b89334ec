package console

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const (
	searchPath    = "/console/search"
	searchLimit   = 6 // results of each kind
	searchTimeout = 5 * time.Second
	// searchMaxBytes fits an agent's name and a person's id.
	searchMaxBytes = 400
)

func searchPages() []web.Page {
	return []web.Page{
		{Pattern: "GET " + searchPath, Handler: showSearch},
		{Pattern: "POST " + searchPath, Handler: searchAt(searchPath)},
	}
}

// searchAt receives a search by POST, so a pasted secret reaches neither the browser's history nor a proxy's log.
func searchAt(path string) func(*web.Request) error {
	return func(r *web.Request) error {
		text := r.PostFormValue("find")
		if _, secret := identity.Redact(text); secret {
			text = identity.Redacted
		}
		return r.Redirect(path + "?q=" + url.QueryEscape(searchTrim(text)))
	}
}

func searchTrim(text string) string {
	text = strings.TrimSpace(text)
	return strings.ToValidUTF8(text[:min(len(text), searchMaxBytes)], "")
}

func searchText(r *web.Request) string { return searchTrim(r.FormValue("q")) }

func showSearch(r *web.Request) error {
	var sources []searchSource
	if text := searchText(r); text != "" {
		sources = searchSources(text)
	}
	return r.Render("search.html", searchIn(r, sources))
}

type searchHit struct {
	Name, Detail, Status string
	Path                 string
	StopPath             string // empty if it cannot be stopped
}

// searchSource finds one kind of object. It may return hits together with an error.
type searchSource struct {
	Title   string
	List    string // the page with all matches, if there is one
	command string
	roles   []identity.Role
	find    func(searcher) ([]searchHit, error)
}

type searchGroup struct {
	searchSource
	Hits []searchHit
	More bool
}

type searchResults struct {
	Text     string
	Secret   bool // the text was a secret, and was discarded
	Groups   []searchGroup
	Failures []string
	Needs    []string // the kinds that the user's roles cannot read
	Commands string
}

// searchIn reads all sources at once. One that fails does not hide the others.
func searchIn(r *web.Request, sources []searchSource) searchResults {
	results := searchResults{Text: searchText(r)}
	if results.Text == identity.Redacted {
		return searchResults{Secret: true}
	}
	ctx, cancel := context.WithTimeout(r.Context(), searchTimeout)
	defer cancel()
	s := searcher{ctx, r, results.Text}
	waits := make([]func() ([]searchHit, error), len(sources))
	for i, source := range sources {
		if r.Can(source.roles...) {
			waits[i] = inBackground(ctx, func() ([]searchHit, error) { return source.find(s) })
		}
	}
	for i, source := range sources {
		if waits[i] == nil {
			results.Needs = append(results.Needs, fmt.Sprintf("%s were not searched. Role %s can find them.", source.Title, source.roles[0]))
			continue
		}
		hits, err := waits[i]()
		if err != nil && identity.CodeOf(err) != identity.CodeNotFound {
			p := r.Explain(err)
			results.Failures = append(results.Failures, fmt.Sprintf("%s may be missing. %s. %s", source.Title, p.Title, p.Detail))
		}
		if len(hits) > 0 {
			results.Groups = append(results.Groups, searchGroup{source, hits[:min(len(hits), searchLimit)], len(hits) > searchLimit})
			results.Commands = strings.TrimSpace(results.Commands + "\n" + source.command)
		}
	}
	return results
}
