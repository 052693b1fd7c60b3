package cli

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cli/internal/manual"
)

func TestListByName(t *testing.T) {
	t.Parallel()
	for args, want := range map[string][]string{
		"list aggregate":          {"compute  expressions", "window.lateness  duration (default: 0s)", "Example:\n  per_ad_minute:"},
		"list topic":              {"topic (source)", "topic (sink)", `headers["name"]`},
		"list formats csv":        {"delimiter", "Example:\n  format:"},
		"list upper":              {"upper(s string) string", `= "ÄB"`},
		"list avg":                {"result: avg(x)"},
		"list p95":                {"result: p95(x)"},
		"list top -o json":        {`"required": true`},
		"__complete list sinks s": {"stdout\n:4"},
	} {
		millrace(t, "", strings.Fields(args)...).want(t, 0, want...)
	}
	millrace(t, "", "list", "agregate").want(t, 2, "did you mean aggregate?")
	for _, p := range manual.Pages() {
		if p.Example == "" && p.Name != "now" {
			t.Errorf("the %s %s has no example", p.Kind, p.Name)
		}
	}
}
