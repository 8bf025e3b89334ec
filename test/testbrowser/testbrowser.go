// Package testbrowser uses pages as a browser without JavaScript does. It is much faster than Chromium.
package testbrowser

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
)

// Browser keeps cookies and follows redirects.
type Browser struct {
	http.Client
	Header http.Header // added to each request
	t      testing.TB
}

// New returns a browser without cookies.
func New(t testing.TB) *Browser {
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	return &Browser{Client: http.Client{Jar: jar, Timeout: time.Minute}, Header: http.Header{"Accept": {"text/html"}}, t: t}
}

// Page is a loaded page. It stays usable, like a tab.
type Page struct {
	URL     *url.URL
	Status  int
	Header  http.Header
	HTML    string
	Text    string // without tags, and with single spaces
	root    *html.Node
	browser *Browser
}

// Open loads a URL.
func (b *Browser) Open(address string) *Page {
	b.t.Helper()
	request, err := http.NewRequest(http.MethodGet, address, nil)
	require.NoError(b.t, err)
	return b.load(request)
}

func (b *Browser) load(request *http.Request) *Page {
	b.t.Helper()
	for name := range b.Header {
		request.Header.Set(name, b.Header.Get(name))
	}
	request.Host = b.Header.Get("Host")
	response, err := b.Do(request)
	require.NoError(b.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(b.t, err)
	root, err := html.Parse(strings.NewReader(string(body)))
	require.NoError(b.t, err)
	return &Page{response.Request.URL, response.StatusCode, response.Header, string(body), textOf(root), root, b}
}

// Link returns the target of the first link whose text begins with the label.
func (p *Page) Link(label string) *url.URL {
	p.browser.t.Helper()
	return p.resolve(attribute(p.find("a", label), "href"))
}

// Follow opens that link.
func (p *Page) Follow(label string) *Page {
	p.browser.t.Helper()
	return p.browser.Open(p.Link(label).String())
}

// Press sends a form with the first button whose text begins with the label. The input is pairs of a field's name and value.
func (p *Page) Press(label string, input ...string) *Page {
	t := p.browser.t
	t.Helper()
	button := p.find("button", label)
	form := button
	for form != nil && form.Data != "form" {
		form = form.Parent
	}
	require.NotNil(t, form, "the button %q is outside a form", label)
	values := fieldsOf(form, button)
	for i := 0; i+1 < len(input); i += 2 {
		values.Set(input[i], input[i+1])
	}
	target := p.resolve(attribute(form, "action"))
	if attribute(form, "method") != "post" {
		target.RawQuery = values.Encode()
		return p.browser.Open(target.String())
	}
	request, err := http.NewRequest(http.MethodPost, target.String(), strings.NewReader(values.Encode()))
	require.NoError(t, err)
	request.Header = http.Header{
		"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {p.URL.Scheme + "://" + p.URL.Host}, "Referer": {p.URL.String()},
	}
	return p.browser.load(request)
}

func fieldsOf(form, button *html.Node) url.Values {
	values := url.Values{}
	for n := range form.Descendants() {
		name, kind := attribute(n, "name"), attribute(n, "type")
		switch {
		case n.Data == "option" && (has(n, "selected") || !values.Has(attribute(n.Parent, "name"))):
			values.Set(attribute(n.Parent, "name"), attribute(n, "value"))
		case name == "" || (kind == "checkbox" || kind == "radio") && !has(n, "checked"):
		case n.Data == "textarea" && n.FirstChild != nil:
			values.Add(name, n.FirstChild.Data)
		case n.Data == "input" || n.Data == "textarea" || n == button:
			values.Add(name, attribute(n, "value"))
		}
	}
	return values
}

func (p *Page) find(element, label string) *html.Node {
	p.browser.t.Helper()
	for n := range p.root.Descendants() {
		if n.Type == html.ElementNode && n.Data == element && strings.HasPrefix(textOf(n), label) {
			return n
		}
	}
	p.browser.t.Fatalf("%s has no <%s> %q: %s", p.URL.Path, element, label, p.Text)
	return nil
}

func (p *Page) resolve(reference string) *url.URL {
	target, err := p.URL.Parse(reference)
	require.NoError(p.browser.t, err)
	return target
}

func attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

func has(n *html.Node, name string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })
}

func textOf(root *html.Node) string {
	var words []string
	for n := range root.Descendants() {
		if n.Type == html.TextNode {
			words = append(words, strings.Fields(n.Data)...)
		}
	}
	return strings.Join(words, " ")
}
