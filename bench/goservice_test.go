package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The scenarios themselves check their results.
func TestGoService(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, serviceScenarios); len(rep.Figures) != 5 {
		t.Errorf("got the figures %v, want 5", rep.Figures)
	}
}

func TestGoSlow(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, []scenario{slowScenario}); len(rep.Figures) != 12 {
		t.Errorf("got the figures %v, want 12", rep.Figures)
	}
}
