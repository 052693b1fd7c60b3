package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The scenarios themselves check that a format gives the rows that JSON does.
func TestFormats(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, formatScenarios); len(rep.Results) != 2*len(formatScenarios) {
		t.Errorf("%d results, want one of each format and of its JSON", len(rep.Results))
	}
}
