package console

import "github.com/deputy-id/deputy/web"

func auditPages() []web.Page { return nil }
