package console

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

func TestApplicationFormKeepsLineBreaks(t *testing.T) {
	app := &wire.Application{Scopes: "bank.read", ScopeDescriptions: map[string]string{"bank.read": "Read\nbank.write"}}
	form := url.Values{"scopes": {applicationForm{app}.ScopeLines()}, "description": {"one\r\ntwo"}}
	request, err := readApplication(&web.Request{Request: &http.Request{PostForm: form}})
	require.NoError(t, err)
	require.Equal(t, app.Scopes, request.Scopes)
	require.Equal(t, "one\ntwo", request.Description)
	keepScopeDescriptions(request.ScopeDescriptions, app.ScopeDescriptions)
	require.Equal(t, app.ScopeDescriptions, request.ScopeDescriptions)
}
