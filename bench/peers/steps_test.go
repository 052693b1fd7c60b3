package main

import (
	"slices"
	"testing"
	"time"
)

func TestDBSPRunsOnlyIfItsPartIsNamed(t *testing.T) {
	for _, o := range []options{{}, {works: choice{"join", "q15"}}, {parts: choice{stepsPart}}} {
		runs := slices.ContainsFunc(selected(o), func(w work) bool { return slices.Contains(w.sides, dbsp) })
		if runs != (o.parts != nil) {
			t.Errorf("with -parts %q and -works %q, DBSP runs: %v", o.parts, o.works, runs)
		}
	}
}

func TestEpochsOfTheWarmUpDoNotCount(t *testing.T) {
	at := time.UnixMilli
	j := streamJob{commits: [partitions][]time.Time{{at(1), at(2), at(3), at(6)}, {at(1), at(5), at(6)}}}
	if got := j.commitsSince(at(4)); got != 2 {
		t.Errorf("%d epochs, want 2", got)
	}
}
