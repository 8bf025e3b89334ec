package console

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

const clusterPath = "/console/cluster"

func clusterPages() []web.Page {
	watchers, operators, admins := roles(identity.RoleOperator, identity.RoleAuditor), roles(identity.RoleOperator), roles(identity.RoleAdmin)
	return []web.Page{
		{Pattern: "GET /console/cluster", Handler: showCluster, Roles: watchers, Nav: "Cluster"},
		{Pattern: "GET /console/cluster/nodes/{id}", Handler: withoutRejection(showNode), Roles: watchers},
		{Pattern: "POST /console/cluster/nodes/{id}/drain", Handler: drainNode, Roles: operators},
		{Pattern: "POST /console/cluster/nodes/{id}/lead", Handler: transferLeadership, Roles: operators},
		{Pattern: "POST /console/cluster/nodes/{id}/remove", Handler: removeNode, Roles: operators},
		{Pattern: "GET /console/cluster/upgrade", Handler: withoutRejection(showUpgrade), Roles: watchers},
		{Pattern: "POST /console/cluster/upgrade", Handler: finishUpgrade, Roles: admins},
		{Pattern: "GET /console/cluster/join", Handler: withoutRejection(showJoinTokens), Roles: watchers},
		{Pattern: "POST /console/cluster/join", Handler: createJoinToken, Roles: operators},
		{Pattern: "POST /console/cluster/join/{id}/delete", Handler: deleteJoinToken, Roles: operators},
		{Pattern: "GET /console/cluster/gateways", Handler: showGateways, Roles: readers()},
		{Pattern: "POST /console/cluster/gateways/{id}/forget", Handler: forgetGateway, Roles: operators},
	}
}

func showCluster(r *web.Request) error {
	health, err := loadClusterHealth(r)
	if err != nil {
		return err
	}
	rows := web.Arrange(r, health.Nodes, web.Columns[clusterNode]{
		"name":    func(n clusterNode) string { return n.ID },
		"role":    clusterNode.Role,
		"state":   func(n clusterNode) string { return n.Condition },
		"lag":     func(n clusterNode) string { return fmt.Sprint(n.Status.Behind) },
		"version": func(n clusterNode) string { return n.Status.Version },
		"disk":    func(n clusterNode) string { return fmt.Sprint(n.Status.DiskFreeBytes) },
	})
	return r.Render("cluster.html", struct {
		*clusterHealth
		web.Rows[clusterNode]
	}{health, rows})
}

func showNode(r *web.Request, rejection error) error {
	health, err := loadClusterHealth(r)
	if err != nil {
		return err
	}
	for _, node := range health.Nodes {
		if node.ID == r.PathValue("id") {
			return renderOrReject(r, rejection, "cluster-node.html", node)
		}
	}
	return &web.Problem{
		Status: http.StatusNotFound, Title: "This node is not a member", Hint: "It was removed, or it has not joined yet.",
		Action: "Show the nodes", Link: r.PublicURL(clusterPath),
	}
}

func drainNode(r *web.Request) error {
	if _, err := r.API.DrainMember(r.Context(), r.PathValue("id"), settingIsOn(r, "draining")); err != nil {
		return showNode(r, err)
	}
	return r.Redirect(clusterPath)
}

func transferLeadership(r *web.Request) error {
	if _, err := r.API.TransferLeadership(r.Context(), r.PathValue("id")); err != nil {
		return showNode(r, err)
	}
	return r.Redirect(clusterPath)
}

func removeNode(r *web.Request) error {
	id := r.PathValue("id")
	if settingText(r, "confirm") != id {
		return showNode(r, web.Invalid("confirm", "type "+id+" to remove this node"))
	}
	var options []client.Option
	if settingIsOn(r, "force") {
		options = append(options, client.Force())
	}
	if settingIsOn(r, "compromised") {
		options = append(options, client.Compromised())
	}
	if _, err := r.API.RemoveMember(r.Context(), id, settingText(r, "reason"), options...); err != nil {
		return showNode(r, err)
	}
	return r.Redirect(clusterPath)
}

func showUpgrade(r *web.Request, rejection error) error {
	health, err := loadClusterHealth(r)
	if err != nil {
		return err
	}
	return renderOrReject(r, rejection, "cluster-upgrade.html", health)
}

func finishUpgrade(r *web.Request) error {
	change, err := r.API.FinishUpgrade(r.Context())
	if err != nil {
		return showUpgrade(r, err)
	}
	if change.Warnings != nil { // a redirect would lose them
		return r.Render("cluster-upgraded.html", *change.Warnings)
	}
	return r.Redirect(clusterPath + "/upgrade")
}

func showGateways(r *web.Request) error {
	rows, err := web.Fetch(r, r.API.Gateways, web.Columns[wire.Gateway]{
		"name":         func(g wire.Gateway) string { return g.Name + " " + g.Instance },
		"state":        func(g wire.Gateway) string { return g.State },
		"applications": func(g wire.Gateway) string { return strings.Join(g.Applications, " ") },
		"calls":        func(g wire.Gateway) string { return fmt.Sprint(g.OpenCalls) },
	})
	if err != nil {
		return err
	}
	return r.Render("cluster-gateways.html", rows)
}

func forgetGateway(r *web.Request) error {
	if _, err := r.API.ForgetGateway(r.Context(), r.PathValue("id")); err != nil {
		return err
	}
	return r.Redirect(clusterPath + "/gateways")
}
