package console

import (
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

func showJoinTokens(r *web.Request, rejection error) error {
	settings, err := r.API.Settings(r.Context())
	if err != nil {
		return err
	}
	tokens, err := r.API.JoinTokens(r.Context())
	if err != nil {
		return err
	}
	rows := web.Arrange(r, tokens.Items, web.Columns[wire.JoinTokenInfo]{
		"id":      func(t wire.JoinTokenInfo) string { return t.ID },
		"state":   func(t wire.JoinTokenInfo) string { return t.State + " " + t.UsedBy },
		"expires": func(t wire.JoinTokenInfo) string { return t.ExpiresAt.String() },
	})
	return renderOrReject(r, rejection, "cluster-join.html", struct {
		web.Rows[wire.JoinTokenInfo]
		MayCreate bool
	}{rows, r.Can(identity.RoleAdmin) || settings.OperatorsAddNodes && r.Can(identity.RoleOperator)})
}

func createJoinToken(r *web.Request) error {
	seconds, err := settingNumber(r, "duration_seconds")
	if err != nil {
		return showJoinTokens(r, err)
	}
	token, err := r.API.CreateJoinToken(r.Context(), wire.JoinTokenRequest{Duration: seconds})
	if err != nil {
		return showJoinTokens(r, err)
	}
	return r.Render("cluster-join-token.html", token)
}

func deleteJoinToken(r *web.Request) error {
	if _, err := r.API.DeleteJoinToken(r.Context(), r.PathValue("id")); err != nil {
		return err
	}
	return r.Redirect(clusterPath + "/join")
}
