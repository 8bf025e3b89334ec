package console

import "github.com/deputy-id/deputy/web"

func policyPages() []web.Page { return nil }
