package state

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// A store that is left in part would be taken for a foreign directory, when its name is used again.
func TestFormerStoreGoesWholeInAPowerCut(t *testing.T) {
	disk := vfstest.NewMem()
	err := cmp.Or(vfs.MkdirAll(disk, "state/counts/db"), vfs.WriteFile(disk, "state/counts/identity", []byte("ours")))
	if err != nil {
		t.Fatal(err)
	}
	stores := &Stores{options: StoresOptions{FS: disk, Dir: "state"}}
	if err := stores.remove("counts", "counts"); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(100) {
		left, _ := disk.CrashClone(rand.New(rand.NewPCG(seed, 0))).List("state/counts")
		if slices.Contains(left, "db") != slices.Contains(left, "identity") {
			t.Fatalf("seed %d: the store has only %v", seed, left)
		}
	}
}
