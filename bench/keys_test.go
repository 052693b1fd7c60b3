package main

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestKeys runs the scenarios of large state with few keys, against this same build. They check their own outputs.
func TestKeys(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the scenarios need Linux")
	}
	t.Parallel()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	last := map[string]string{
		"keys_dedup":  "expire: s of the longest gap between commits",
		"keys_totals": "backlog: MiB resident at most",
		"keys_cold":   "updates: s of wall time",
		"keys_few":    "backlog: MiB resident at most",
	}
	for _, s := range keysScenarios {
		t.Run(s.name, func(t *testing.T) {
			if s.name != "keys_few" {
				testseed.Long(t)
			}
			t.Parallel()
			var rep report
			c := config{keys: 20_000, steadyFor: 100 * time.Millisecond, pairs: 1, quick: true, against: exe, dir: t.TempDir(), sync: "os"}
			if err := runScenario(t.Context(), c, s, &rep); err != nil {
				t.Fatal(err)
			}
			want := last[s.name] + ", in the other build; this one has"
			if !slices.ContainsFunc(rep.Figures, func(f figure) bool { return strings.HasPrefix(f.What, want) && f.Value > 0 }) {
				t.Errorf("no figure begins with %q: %v", want, rep.Figures)
			}
		})
	}
}
