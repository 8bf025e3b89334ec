package interop

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"github.com/stretchr/testify/require"
)

func TestOpenAPIDocumentIsValid(t *testing.T) {
	t.Parallel()
	address, err := url.Parse(startNode(t).url + "/openapi.json")
	require.NoError(t, err)
	loader := openapi3.NewLoader()
	loader.ReadFromURIFunc = openapi3.ReadFromHTTP(&http.Client{Timeout: answerWait})
	document, err := loader.LoadFromURI(address)
	require.NoError(t, err)
	require.NoError(t, document.Validate(t.Context()))
	_, err = gorillamux.NewRouter(document)
	require.NoError(t, err)
}
