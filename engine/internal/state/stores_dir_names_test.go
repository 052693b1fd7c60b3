package state

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestStateDirs: operators aux and Aux shared a directory where the file system ignores case.
func TestStateDirs(t *testing.T) {
	fsys := vfstest.NewMem()
	if err := vfs.MkdirAll(fsys, "/s/perAd/db"); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]string{"per_ad": "/s/per_ad", "perAd": "/s/per+ad", "aux": "/s/aux+", "Aux": "/s/+aux"} {
		if got, err := stateDir(fsys, "/s", node); got != want || err != nil {
			t.Errorf("%s has the directory %s, want %s: %v", node, got, want, err)
		}
	}
	if got, err := fsys.List("/s/per+ad"); !slices.Equal(got, []string{"db"}) {
		t.Errorf("the directory of an earlier version was not adopted: %v, %v", got, err)
	}
}
