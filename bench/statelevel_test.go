package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestStateOfDeduplicationIsLevel(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	var rep report
	c := config{rows: 100_000, pairs: 1, dir: t.TempDir(), sync: "os"}
	if err := runScenario(t.Context(), c, scenario{"state_level", stateLevels}, &rep); err != nil {
		t.Fatal(err)
	}
	expiring, lasting := rep.StateLevels[0].Keys, rep.StateLevels[1].Keys
	if expiring[1] == 0 || expiring[1] > 2*expiring[0] || lasting[1] < 9*lasting[0] {
		t.Errorf("ten times the events take the keys from %d to %d with expire, and from %d to %d without", expiring[0], expiring[1], lasting[0], lasting[1])
	}
}
