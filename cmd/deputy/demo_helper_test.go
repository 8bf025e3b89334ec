package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testbrowser"
)

// requireBrowserTourWorks opens the printed address, delegates to the example agent and takes it back.
func requireBrowserTourWorks(t *testing.T, output string) {
	t.Helper()
	address := regexp.MustCompile(`Open (http://\S+)`).FindStringSubmatch(output)
	require.NotNil(t, address)
	b := testbrowser.New(t)
	helper := b.Open(address[1]).Press("user@example.com").Press("Allow").Follow("Continue")
	require.Contains(t, helper.Text, "Your invoice for March is due")
	stop := helper.Follow("Open My agents").Press("Take back")
	require.Eventually(t, func() bool {
		stop = b.Open(stop.URL.String())
		return strings.Contains(stop.Text, "The stop is complete")
	}, readyTimeout, pollInterval)
	require.Regexp(t, "Node n3.*Gateway demo-gateway", stop.Text)
	require.Contains(t, helper.Follow("Search again").Text, "the access was taken back")
}
