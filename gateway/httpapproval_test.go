package gateway_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testgateway"
)

func TestApprovalCoversTheWholeHTTPCall(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	payer := s.agent(t, "crm.pay")
	testgateway.NeedApproval(t, s.admin, payer.name)
	g, _ := testgateway.Run(t, s.config(t, ""))
	pay := "POST " + g.URL() + "/crm/payments"
	for _, c := range []struct{ media, body, shown string }{
		{"application/json", `{"b":1,"a":2}`, `"arguments":{"a":2,"b":1}`},
		{"application/json", `[1]`, `"body":"[1]"`},
		{"application/x-www-form-urlencoded", `a=1&a=%41`, `"form":[{"a":"1"},{"a":"A"}]`},
	} {
		send := func(status int, query, body string, more ...string) string {
			_, text := payer.expect(t, status, pay+query+" "+body, append([]string{"Content-Type", c.media, "Account", "7"}, more...)...)
			return text
		}
		require.Equal(t, `{`+c.shown+`,"target":"POST /payments?x=1","with":{"Account":"7","Content-Type":"`+c.media+`"}}`,
			testgateway.Approve(t, s.admin, send(403, "?x=1", c.body, "Cookie", "a=b")))
		send(403, "?x=2", c.body)
		send(403, "?x=1", strings.Replace(c.body, "1", "2", 1))
		send(403, "?x=1", c.body, "Account", "8")
		send(200, "?x=1", c.body, "Idempotency-Key", "new")
		send(403, "?x=1", c.body)
	}
	_, text := payer.expect(t, 403, pay+" \xff\xfe", "Content-Type", "application/pdf")
	require.Contains(t, text, "could not read the body (application/pdf, 2 bytes)")
	require.NotContains(t, text, "approval_id")
	require.Len(t, s.requests(), 3)
}
