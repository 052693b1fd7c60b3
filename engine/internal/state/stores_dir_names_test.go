package state

import "testing"

// TestStateDirs: operators aux and Aux shared a directory where the file system ignores case.
func TestStateDirs(t *testing.T) {
	for node, want := range map[string]string{"per_ad": "per_ad", "perAd": "per+ad", "aux": "aux+", "Aux": "+aux"} {
		if got := stateDirName(node); got != want || nameOfDir(got) != node {
			t.Errorf("%s has the directory %s, want %s; that is taken for %s", node, got, want, nameOfDir(got))
		}
	}
}
