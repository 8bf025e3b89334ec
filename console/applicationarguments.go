package console

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

type applicationArguments struct {
	applicationList[wire.DeclaredArgument]
	Types     []identity.ArgumentType
	Locations []identity.ArgumentLocation
}

func listApplicationArguments(r *web.Request, app *wire.Application) applicationArguments {
	rows := web.Arrange(r, app.Arguments, web.Columns[wire.DeclaredArgument]{
		"tool": func(a wire.DeclaredArgument) string { return a.Tool },
		"name": func(a wire.DeclaredArgument) string { return a.Name },
		"type": func(a wire.DeclaredArgument) string { return string(a.Type) },
	})
	return applicationArguments{applicationList[wire.DeclaredArgument]{app, rows}, identity.ArgumentTypes(), identity.ArgumentLocations()}
}

// declareApplicationArgument replaces a declaration of the same name in one write. A policy that reads it would block its removal.
func declareApplicationArgument(ctx context.Context, r *web.Request, app *wire.Application) error {
	declared := wire.DeclaredArgument{
		Tool: strings.TrimSpace(r.PostFormValue("tool")), Name: strings.TrimSpace(r.PostFormValue("name")),
		Type: identity.ArgumentType(r.PostFormValue("type")), Location: identity.ArgumentLocation(r.PostFormValue("location")),
		Required: r.PostFormValue("presence") == "required", Nullable: r.PostFormValue("presence") == "nullable",
	}
	others := applicationArgumentsWithout(app, declared.Tool, declared.Name)
	if err := putApplicationArguments(ctx, r, app, append(others, declared)); err != nil {
		problem := r.Explain(err)
		for i, field := range problem.Fields {
			problem.Fields[i].Pointer = strings.TrimPrefix(field.Pointer, fmt.Sprint("/arguments/", len(others)))
		}
		return problem
	}
	return nil
}

func removeApplicationArgument(ctx context.Context, r *web.Request, app *wire.Application) error {
	name, tool, _ := strings.Cut(r.PostFormValue("argument"), " ")
	return putApplicationArguments(ctx, r, app, applicationArgumentsWithout(app, tool, name))
}

func applicationArgumentsWithout(app *wire.Application, tool, name string) []wire.DeclaredArgument {
	return slices.DeleteFunc(slices.Clone(app.Arguments), func(a wire.DeclaredArgument) bool { return a.Tool == tool && a.Name == name })
}

func putApplicationArguments(ctx context.Context, r *web.Request, app *wire.Application, list []wire.DeclaredArgument) error {
	if _, err := r.API.PatchApplication(ctx, app.Name, map[string]any{"arguments": list}); err != nil {
		return err
	}
	return r.Redirect(web.Path(applicationsPath, app.Name) + "?tab=arguments")
}
