package console

import "github.com/deputy-id/deputy/web"

func searchPages() []web.Page { return nil }
