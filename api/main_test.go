package api_test

import (
	"flag"
	"testing"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/admin"
	"github.com/deputy-id/deputy/api/decide"
	"github.com/deputy-id/deputy/api/oauth"
	"github.com/deputy-id/deputy/api/stream"
	"github.com/deputy-id/deputy/api/trail"
)

func TestMain(m *testing.M) {
	// These tests wait for elections in vain and for servers to hang up most of the time, so more of them fit at once
	// than there are cores. A flag on the command line still wins.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	api.Modules = []api.Module{oauth.Routes, admin.Routes, decide.Routes, stream.Routes, trail.Routes}
	m.Run()
}
