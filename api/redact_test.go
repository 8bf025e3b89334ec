package api

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Secrets are pasted into the wrong field. What answers then must not spread them further.
func TestErrorsRepeatNoSecretFromAnyPartOfTheRequest(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	secret := strings.Repeat("Zk3_", 11)
	jwt := "eyJhbGciOiJFZERTQSIsInR5cCI6ImF0K2p3dCJ9.eyJzdWIiOiJ1c2VyQGV4YW1wbGUuY29tIn0." + secret
	for _, s := range []string{
		"dps_" + secret, "dpt_" + secret, "dpj_" + secret, jwt, base64.StdEncoding.EncodeToString([]byte("inbox-assistant:dps_" + secret)),
		"-----BEGIN PRIVATE KEY-----MC4CAQAwBQYDK2VwBCIEI" + secret,
	} {
		quoted := url.PathEscape(s)
		for _, request := range []struct{ method, target, body, media, authorization string }{
			{"POST", "/api/v1/revocations", `{"session_id":"` + s + `"}`, ContentTypeJSON, ""},
			{"POST", "/api/v1/revocations", `{"` + s + `":1}`, ContentTypeJSON, ""},
			{"POST", "/api/v1/sessions", `{"agent_id":"` + s + `"}`, ContentTypeJSON, ""},
			{"POST", "/api/v1/bulk", `{"delegations":[{"agent_id":"` + s + `","principal_id":"u","scopes":["x"],"duration_seconds":60}]}`, ContentTypeJSON, ""},
			{"GET", "/api/v1/agents/" + quoted, "", "", ""},
			{"GET", "/api/v1/agents?limit=" + url.QueryEscape(s), "", "", ""},
			{"GET", "/api/v1/agents?" + url.QueryEscape(s) + "=1", "", "", ""},
			{"POST", "/api/v1/agents", `{}`, s, ""},
			{"POST", "/oauth2/token", "grant_type=" + url.QueryEscape(s), MediaForm, ""},
			{"POST", "/oauth2/token", "grant_type=client_credentials", MediaForm, s},
		} {
			options := []option{contentType(request.media)}
			if request.authorization != "" {
				options = append(options, with("Authorization", request.authorization))
			}
			if !strings.ContainsAny(s, " =") {
				options = append(options, with("X-Request-Id", s))
			}
			a := n.send(request.method, request.target, request.body, options...)
			var headers strings.Builder
			require.NoError(t, a.Header.Write(&headers))
			for _, part := range []string{"Zk3_Zk", "eyJhbGci", "MC4CAQ", s[len(s)/2:]} {
				require.NotContains(t, headers.String()+string(a.Body), part, "%s %s %s", request.method, request.target, request.body)
			}
		}
	}
}
