package main

import (
	"runtime"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestCorrected runs the scenarios of corrected windows on little input. They check that repeated runs agree.
func TestCorrected(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the scenarios need Linux")
	}
	testseed.Long(t)
	t.Parallel()
	lines := map[string]int{"corrected_backlog": 8, "corrected_steady": 6, "corrected_aged": 4}
	for _, s := range correctedScenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var rep report
			c := config{rows: 20_000, keys: 20_000, steadyFor: 100 * time.Millisecond, pairs: 1, quick: true, dir: t.TempDir(), sync: "os"}
			if err := runScenario(t.Context(), c, s, &rep); err != nil {
				t.Fatal(err)
			}
			if got := len(rep.Results) + len(rep.Figures); got != lines[s.name] {
				t.Errorf("%d results and figures, want %d", got, lines[s.name])
			}
		})
	}
}
