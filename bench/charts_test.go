package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestCharts is TestRun for the scenario charts.
func TestCharts(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, []scenario{{"charts", charts}}); len(rep.Figures) != 6 {
		t.Errorf("%d figures, want 6: %v", len(rep.Figures), rep.Figures)
	}
}
