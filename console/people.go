package console

import "github.com/deputy-id/deputy/web"

func peoplePages() []web.Page { return nil }
