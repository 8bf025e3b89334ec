package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

func TestListsAreSearchedAndSorted(t *testing.T) {
	t.Parallel()
	n := newGroup(t, 1).nodes[0]
	ids := func(path string) (all []string) {
		for path = "/api/v1/" + path; path != "" && len(all) < 100; {
			page := n.send("GET", path, nil)
			for _, object := range ok[[]map[string]any](page, 200) {
				all = append(all, fmt.Sprint(object["id"]))
			}
			path, _, _ = strings.Cut(strings.TrimPrefix(page.Header.Get("Link"), "<"), ">")
		}
		return all
	}
	ok[wire.Application](n.send("POST", "/api/v1/applications", `{"name":"bank","audience":"https://bank.example.com","scopes":["bank:pay"],"tags":["money"]}`), 201)
	ok[wire.Principal](n.send("POST", "/api/v1/principals", `{"id":"user@example.com","display_name":"Ada","groups":["sales"]}`), 201)
	var names []string
	var owned [3][]string
	for i := range 20 {
		name := fmt.Sprintf("a%02d", i)
		names, owned[i%3] = append(names, name), append(owned[i%3], name)
		r := wire.AgentRequest{Profile: wire.Profile{Name: name, OwnerGroup: fmt.Sprint("team", i%3), AgentType: identity.AgentAutonomous}}
		if i == 17 {
			r.Profile.Description, r.DefaultScopes, r.Labels = "Pays the Ärzte", "bank:pay", map[string]string{"region": "Europe"}
		}
		ok[wire.Agent](n.send("POST", "/api/v1/agents", r), 201)
	}

	byOwner := slices.Concat(owned[:]...)
	for column, want := range map[string][]string{"name": names, "created": names, "status": names, "owner": byOwner} {
		require.Equal(t, want, ids("agents?limit=3&sort="+column), column)
		reversed := ids("agents?limit=3&sort=-" + column)
		slices.Reverse(reversed)
		require.Equal(t, want, reversed, column)
	}
	for q, want := range map[string][]string{
		"ärzte PAYS": {"a17"}, `"pays the"`: {"a17"}, `"the pays"`: nil, "europe": {"a17"}, "bank:p": {"a17"},
		"scope:bank:pay application:bank": {"a17"}, "scope:bank": nil, "status:suspended": nil, ` "`: names,
		`owner:"team1" type:autonomous status:Active`: owned[1],
	} {
		require.Equal(t, want, ids("agents?limit=2&q="+url.QueryEscape(q)), q)
	}
	require.Equal(t, []string{"bank"}, ids("applications?q=tag:money+example&sort=updated"))
	require.Empty(t, ids("applications?q=tag:other"))
	require.Equal(t, []string{"user@example.com"}, ids("principals?q=ada+group:sales&sort=status"))
	require.Empty(t, ids("principals?q=bob"))

	link := n.send("GET", "/api/v1/agents?limit=2&sort=owner", nil).Header.Get("Link")
	next, _, _ := strings.Cut(strings.TrimPrefix(link, "</api/v1/"), ">")
	require.Less(t, n.send("DELETE", "/api/v1/agents/"+byOwner[1], nil).Status, 300)
	require.Equal(t, byOwner[2:], ids(next), "a cursor outlives its object")
	for _, path := range []string{
		strings.Replace(next, "sort=owner", "sort=type", 1), "agents?sort=owner&after=a01", "agents?sort=-", "principals?sort=owner",
		"agents?q=%ff", "agents?q=" + strings.Repeat("a+", 17), "agents?q=" + strings.Repeat("a", 1025),
	} {
		n.send("GET", "/api/v1/"+path, nil).refused(identity.CodeInvalid)
	}
}
