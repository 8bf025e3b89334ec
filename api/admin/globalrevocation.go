package admin

import (
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
)

// revokeGlobally answers nothing but that it is done.
func (a *handlers) revokeGlobally(c *api.Call) error {
	if err := a.endSessions(c); err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusNoContent, nil)
}
