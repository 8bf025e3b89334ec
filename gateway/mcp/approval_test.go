package mcp_test

import (
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testgateway"
)

func testApprovalRound(s *scene) {
	testgateway.NeedApproval(s, s.files.Admin, s.agent.ID)
	headers := modern("tools/call", "read")
	call := func(more string) string {
		return request(1, "tools/call", `"name":"read",`+strings.TrimSuffix(meta, "}")+`,"io.modelcontextprotocol/clientCapabilities":{"elicitation":{"url":{}}}}`+more)
	}
	answer := func(asked, action string) string {
		return call("," + regexp.MustCompile(`"requestState":"[^"]+"`).FindString(asked) + `,"inputResponses":{"deputy-approval":{"action":"` + action + `"}}`)
	}
	s.refused(200, "call again with the same arguments", modernRead, headers...)
	s.refused(400, "requestState was changed", call(`,"requestState":"deputy-approval.?"`), headers...)

	for toolRound, shown := range map[string]string{
		"": `{"arguments":{}}`,
		`,"requestState":"s","inputResponses":{"q":1}`: `{"arguments":{},"with":{"inputResponses":{"q":1},"requestState":"s"}}`,
	} {
		asked := s.send(call(toolRound), headers...)(200).rest()
		require.Contains(s, asked, `"resultType":"input_required"`)
		wait := s.send(answer(asked, "accept"), headers...)
		s.refused(200, `"isError":true`, answer(asked, "decline"), headers...)
		require.Equal(s, shown, testgateway.Approve(s, s.files.Admin, asked))
		require.Equal(s, call(toolRound), s.next().json(result(1, "")).body)
		require.Equal(s, result(1, ""), wait(200).rest())
	}

	wait := s.send(answer(s.send(call(""), headers...)(200).rest(), "accept"), headers...)
	s.refused(200, `"isError":true`, read, s.initialize()...)
	require.Zero(s, s.agent.Stop())
	wait(401)
}
