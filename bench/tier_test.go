package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestTier is TestRun for the scenarios that wait for uploads.
func TestTier(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, tierScenarios); len(rep.Figures) != 13 {
		t.Errorf("%d figures, want 13: %v", len(rep.Figures), rep.Figures)
	}
}
