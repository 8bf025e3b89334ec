package console

import "github.com/deputy-id/deputy/web"

func applicationPages() []web.Page { return nil }
