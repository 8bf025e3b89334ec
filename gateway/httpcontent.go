package gateway

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/strictjson"
)

const (
	maxDepth      = 64
	maxParameters = 1000  // as in Express, PHP and Django, which drop or refuse more
	maxMembers    = 10000 // of one object; the check for repeated names needs memory for each
	// methodParameter replaces the request's method in Rails, Laravel, Symfony and others.
	methodParameter = "_method"
)

// fileType matches media types without named fields. A server may merge others, such as XML, with the path's and the query's values.
var fileType = regexp.MustCompile(`^(application/(octet-stream|pdf|zip|gzip)|text/(plain|csv|markdown)|(image|audio|video)/[\w.-]+)$`)

// httpContent is the checked query and body of an HTTP call.
type httpContent struct {
	parameters []wire.CallParameter
	object     []byte // the body, if it is a JSON object
	opaque     []byte // the body, if policies cannot read it
	upload     bool   // the opaque body is a file
}

// readContent refuses a query or a body that the tool could read differently than the gateway.
func readContent(r *http.Request, body []byte) (*httpContent, *guard.Refusal) {
	c := new(httpContent)
	if err := c.addParameters(r.URL.RawQuery, identity.ArgumentInQuery); err != nil {
		return nil, guard.Invalid("the query %v", err)
	}
	if len(body) == 0 {
		return c, nil
	}
	if err := c.addBody(r.Header, body); err != nil {
		return nil, guard.Invalid("the body %v", err)
	}
	return c, nil
}

func (c *httpContent) addBody(h http.Header, body []byte) error {
	types := h["Content-Type"]
	media, options, err := mime.ParseMediaType(cmp.Or(h.Get("Content-Type"), "?"))
	isJSON := strings.Contains(media, "/json") && media != "application/jsonl" || strings.HasSuffix(media, "+json")
	isForm, isMultipart := media == "application/x-www-form-urlencoded", strings.HasPrefix(media, "multipart/")
	switch charset := options["charset"]; {
	case len(types) != 1 || err != nil: // some servers read a body without a type as a form
		return errors.New("needs one valid Content-Type header")
	case !isJSON && !isForm && !isMultipart:
		c.opaque, c.upload = body, fileType.MatchString(media)
		return nil
	case len(h["Content-Encoding"]) > 0 || charset != "" && !strings.EqualFold(charset, "utf-8"):
		return errors.New("must be uncompressed UTF-8, because the gateway checks JSON and forms")
	case isJSON:
		return c.addJSON(body)
	case isMultipart:
		c.opaque = body
		return checkParts(multipart.NewReader(bytes.NewReader(body), options["boundary"]))
	case bytes.ContainsAny(body, `{"`): // a server that ignores the type would read it as JSON
		return errors.New("is sent as a form but looks like JSON; set Content-Type: application/json")
	}
	return c.addParameters(string(body), identity.ArgumentInForm)
}

func (c *httpContent) addJSON(body []byte) error {
	reader := strictjson.Open(body, strictjson.Limits{Depth: maxDepth, Members: maxMembers})
	isObject := reader.Peek() == '{'
	if isObject {
		for reader.Object(); reader.More(); reader.Skip() {
			if err := checkName(reader.Text()); err != nil {
				reader.Abort(err)
			}
		}
	} else {
		reader.Skip()
	}
	if err := reader.Close(); err != nil {
		return fmt.Errorf("is not acceptable JSON: %.200s", err)
	}
	if isObject && len(body) <= wire.MaxCallArguments {
		c.object = body
	} else {
		c.opaque = body
	}
	return nil
}

func (c *httpContent) addParameters(encoded string, location identity.ArgumentLocation) error {
	if encoded == "" {
		return nil
	}
	if strings.Count(encoded, "&") >= maxParameters {
		return fmt.Errorf("has more than %d parameters; send fewer", maxParameters)
	}
	for field := range strings.SplitSeq(encoded, "&") {
		name, value, _ := strings.Cut(field, "=")
		name, badName := url.QueryUnescape(name)
		value, badValue := url.QueryUnescape(value)
		if badName != nil || badValue != nil || strings.ContainsAny(field, ";#") || !utf8.ValidString(name) || !utf8.ValidString(value) {
			return errors.New("is malformed; use UTF-8, and percent-encode the characters % ; and #")
		}
		if err := checkName(name); err != nil {
			return err
		}
		if field != "" {
			c.parameters = append(c.parameters, wire.CallParameter{Name: name, Value: value, Location: location})
		}
	}
	return nil
}

func checkParts(parts *multipart.Reader) error {
	for range maxParameters {
		part, err := parts.NextRawPart()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			break
		}
		if err := checkName(part.FormName()); err != nil {
			return err
		}
	}
	return fmt.Errorf("must be a valid multipart message with fewer than %d parts", maxParameters)
}

func checkName(name string) error {
	// PHP drops leading spaces, and reads a dot as an underscore.
	if strings.EqualFold(strings.ReplaceAll(strings.TrimSpace(name), ".", "_"), methodParameter) {
		return errors.New("contains _method; send the request with the real method")
	}
	return nil
}

func (c *httpContent) forPolicies(target string, variables []wire.CallParameter) wire.CallContent {
	content := wire.CallContent{Target: target, Arguments: c.object, Parameters: append(variables, c.parameters...)}
	if c.opaque != nil {
		sum := sha256.Sum256(c.opaque)
		content.OpaqueHash, content.Upload = hex.EncodeToString(sum[:]), c.upload
	}
	return content
}
