package console

import (
	"strconv"

	"github.com/deputy-id/deputy/web"
)

// seenRevision returns the revision that the form showed. It refuses zero, which would overwrite any concurrent change.
func seenRevision(r *web.Request) (uint64, error) {
	revision, err := strconv.ParseUint(r.PostFormValue("revision"), 10, 64)
	if err != nil || revision == 0 {
		return 0, web.Invalid("revision", "is missing; reload the page, and send the form again")
	}
	return revision, nil
}
