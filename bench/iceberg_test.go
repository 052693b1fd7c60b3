package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The scenarios themselves check that each sink has written all rows.
func TestIceberg(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, icebergScenarios); len(rep.Results) != 2*len(icebergScenarios) {
		t.Errorf("%d results, want one of each sink in each scenario", len(rep.Results))
	}
}
