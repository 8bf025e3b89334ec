package console

import "github.com/deputy-id/deputy/web"

func stopPages() []web.Page { return nil }
