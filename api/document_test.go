package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
)

// document checks responses against the OpenAPI document. test/interop validates the document itself.
type document struct {
	Paths map[string]map[string]struct { // by path template and method
		Responses map[string]struct{ Headers, Content map[string]json.RawMessage }
	}

	mu       sync.Mutex
	compiler *jsonschema.Compiler // caches what it has compiled
}

const documentURL = "https://deputy.example/openapi.json"

// published is shared by all tests, because every API has the same document and compiling it is slow.
var published struct {
	once sync.Once
	document
	err error
}

func documentOf(t testing.TB, a *API) *document {
	t.Helper()
	published.once.Do(func() { published.err = published.read(a) })
	require.NoError(t, published.err)
	return &published.document
}

func (d *document) read(a *API) error {
	described, err := a.openapi()
	if err != nil {
		return err
	}
	if err := json.Unmarshal(described.text, d); err != nil {
		return err
	}
	whole, err := jsonschema.UnmarshalJSON(bytes.NewReader(described.text))
	if err != nil {
		return err
	}
	d.compiler = jsonschema.NewCompiler()
	d.compiler.DefaultDraft(jsonschema.Draft2020) // the dialect of OpenAPI 3.1
	d.compiler.AssertFormat()
	return d.compiler.AddResource(documentURL, whole)
}

// template returns the documented path of a request, or "". A literal segment wins over a parameter.
func (d *document) template(request *http.Request) (best string) {
	segments := strings.Split(request.URL.EscapedPath(), "/")
	matches := func(want, got string) bool { return want == got || strings.HasPrefix(want, "{") && got != "" }
	for path, methods := range d.Paths {
		_, ok := methods[strings.ToLower(request.Method)]
		if ok && slices.EqualFunc(strings.Split(path, "/"), segments, matches) && (best == "" || path < best) {
			best = path // "{" sorts after all letters
		}
	}
	return best
}

// validate checks JSON text against the schema at a position in the document.
func (d *document) validate(text []byte, position ...string) error {
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	escape := strings.NewReplacer("~", "~0", "/", "~1", "{", "%7B", "}", "%7D")
	url := documentURL + "#"
	for _, name := range position {
		url += "/" + escape.Replace(name)
	}
	d.mu.Lock()
	schema, err := d.compiler.Compile(url)
	d.mu.Unlock()
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

// check returns an error unless the document allows the status, headers, media type and body of a response.
func (d *document) check(request *http.Request, status int, header http.Header, body []byte) error {
	path, method, code := d.template(request), strings.ToLower(request.Method), strconv.Itoa(status)
	responses := d.Paths[path][method].Responses
	if status >= http.StatusBadRequest {
		code = "default"
	}
	response, ok := responses[code]
	if !ok {
		return fmt.Errorf("status %d is not documented", status)
	}
	position := []string{"paths", path, method, "responses", code}
	for name := range response.Headers {
		for _, value := range header.Values(name) {
			if err := d.validate([]byte(strconv.Quote(value)), append(position, "headers", name, "schema")...); err != nil {
				return fmt.Errorf("header %s: %w", name, err)
			}
		}
	}
	if len(response.Content) == 0 && len(body) == 0 {
		return nil
	}
	media, _, err := mime.ParseMediaType(header.Get("Content-Type"))
	if err != nil || response.Content[media] == nil {
		return fmt.Errorf("media type %q is not documented", header.Get("Content-Type"))
	}
	if !strings.HasSuffix(media, "json") {
		return nil
	}
	return d.validate(body, append(position, "content", media, "schema")...)
}

// conforms checks a response. The test client calls it for every request.
func (n *node) conforms(request *http.Request, a answer) {
	n.t.Helper()
	require.NotEmpty(n.t, a.Header.Get(wire.HeaderRequestID), "every answer has a request id")
	if n.document.template(request) == "" { // an unknown path or method still gets a well-formed error
		switch {
		case request.Method == http.MethodHead || request.Method == http.MethodOptions || a.Status < 300:
		case strings.Contains(request.URL.Path, "/oauth2/"):
			var refusal wire.OAuthError
			require.NoError(n.t, json.Unmarshal(a.Body, &refusal), "%s", a.Body)
			require.NotEmpty(n.t, refusal.Error)
		default:
			a.problem()
		}
		return
	}
	require.NoError(n.t, n.document.check(request, a.Status, a.Header, a.Body), "%s %s: %s", request.Method, request.URL.Path, a.Body)
}

func TestUndocumentedResponsesAreNoticed(t *testing.T) {
	d := newGroup(t, 1).nodes[0].document
	request, err := http.NewRequest(http.MethodGet, "/api/v1/agents/mailer", nil)
	require.NoError(t, err)
	header := http.Header{"Content-Type": {ContentTypeJSON}}
	require.ErrorContains(t, d.check(request, http.StatusCreated, header, nil), "status 201")
	require.ErrorContains(t, d.check(request, http.StatusNotFound, header, nil), "media type")
	require.ErrorContains(t, d.check(request, http.StatusOK, header, []byte(`{"id":1}`)), "want string")
	header.Set(wire.HeaderFresh, "maybe")
	require.ErrorContains(t, d.check(request, http.StatusOK, header, nil), "header "+wire.HeaderFresh)
}
