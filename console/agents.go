package console

import "github.com/deputy-id/deputy/web"

func agentPages() []web.Page { return nil }
