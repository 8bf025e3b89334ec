package gateway_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/gateway"
)

func TestConfigErrorsNameTheKeyAndTheRemedy(t *testing.T) {
	const valid = `routes: [{path: /a, kind: http, upstream: "http://127.0.0.1:1", application: crm, operations: {"GET /x/{id}": crm.read}}]`
	config, err := gateway.ParseConfig([]byte(valid))
	require.NoError(t, err)
	require.ErrorContains(t, gateway.Check(&config), "--role gateway --application crm")
	config.Cluster.TokenFile = writeFile(t, "token\n")
	require.NoError(t, gateway.Check(&config))

	for _, c := range [][3]string{
		{"routes", "rotues", "line 1: field rotues not found"},
		{"routes", "listen: ':1'\nroutes", "url: is required"},
		{"routes", "timeouts: {idle: 0s}\nroutes", "timeouts.idle: is 0s"},
		{"routes", "limits: {buffer_mib: 1}\nroutes", "limits.buffer_mib"},
		{"routes", "name: a\n---\nroutes", "second YAML document"},
		{"/a,", "a,", "routes/0.path"},
		{"kind: http", "kind: mcp", "mixes kinds"},
		{"kind: http", "kind: http, mode: monitor", "enforce or report-only"},
		{"//127", "//user:password@127", "secret_header"},
		{"GET", "get", "method in capitals"},
		{"{id}", "*", "whole segment"},
		{"crm.read", "{scope: crm.read, tol: x}", "field tol not found"},
		{"crm.read", "", "give one scope"},
		{"crm.read", `crm.read, "GET /x/{name}": crm.pay`, "match the same requests"},
		{`"GET /x/{id}": crm.read`, "", "would refuse every call"},
	} {
		_, err := gateway.ParseConfig([]byte(strings.Replace(valid, c[0], c[1], 1)))
		require.ErrorContains(t, err, c[2])
		require.NotContains(t, err.Error(), "password")
	}
}
