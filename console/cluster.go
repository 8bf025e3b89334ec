package console

import "github.com/deputy-id/deputy/web"

func clusterPages() []web.Page { return nil }
