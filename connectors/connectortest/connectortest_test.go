package connectortest

import "testing"

func TestOurOwnRunsHaveFixedSeeds(t *testing.T) {
	for explore, want := range map[string]bool{"": true, "1": false} {
		t.Setenv("TEST_EXPLORE", explore)
		first, second := random(t).Uint64(), random(t).Uint64()
		if repeats := first == second; repeats != want && *seedFlag == 0 {
			t.Errorf("with TEST_EXPLORE=%s, two runs draw %d and %d", explore, first, second)
		}
	}
}
