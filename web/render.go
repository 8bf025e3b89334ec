package web

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
)

//go:embed templates/* assets
var files embed.FS

const frameSection = 0

// templateKey includes the public URL's path, which is part of every link.
type templateKey struct {
	section    int
	name, base string
}

// Render responds with a template of the page's section, such as "agent.html". Its dot is a *View.
func (r *Request) Render(name string, data any) error { return r.render(r.section, name, data) }

func (r *Request) render(section int, name string, data any) error {
	t, err := r.site.template(templateKey{section, name, r.address.path})
	if err != nil {
		return fmt.Errorf("parsing %s: %w", name, err)
	}
	var page bytes.Buffer // a failure must not leave half a page
	if err := t.ExecuteTemplate(&page, "layout", &View{Data: data, Me: r.Me, r: r}); err != nil {
		return fmt.Errorf("rendering %s: %w", name, err)
	}
	r.send("text/html; charset=utf-8", page.Bytes())
	return nil
}

// template parses a page at its first use, so that a node without visitors pays nothing.
func (s *Site) template(key templateKey) (*template.Template, error) {
	if t, ok := s.templates.Load(key); ok {
		return t.(*template.Template), nil
	}
	t := template.New("").Funcs(s.funcs(key.base))
	for _, section := range s.sections {
		t.Funcs(section.Funcs)
	}
	for _, section := range s.sections {
		if components, _ := fs.Glob(section.Templates, "templates/_*.html"); len(components) > 0 {
			if _, err := t.ParseFS(section.Templates, components...); err != nil {
				return nil, err
			}
		}
	}
	if _, err := t.ParseFS(s.sections[key.section].Templates, "templates/"+key.name); err != nil {
		return nil, err
	}
	for _, part := range t.Templates() {
		if part.Tree != nil {
			guardText(part.Tree)
		}
	}
	s.templates.Store(key, t)
	return t, nil
}
