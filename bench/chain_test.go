package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The scenarios themselves check that no row is late.
func TestChain(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, chainScenarios); len(rep.Results) != len(chainScenarios) {
		t.Errorf("%d results, want one of each scenario", len(rep.Results))
	}
}
