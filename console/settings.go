package console

import "github.com/deputy-id/deputy/web"

func settingsPages() []web.Page { return nil }
