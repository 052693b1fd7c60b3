package statestore

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestBagAgainstAMap(t *testing.T) {
	for _, memory := range []int64{0, 500, 1 << 20} {
		seed, disk := testseed.Get(t), vfstest.NewMem()
		rng, model := rand.New(rand.NewPCG(seed, 0)), map[string]int64{}
		bag := NewBag(Options{FS: disk, Dir: "/bag", MemoryBytes: memory, MemTableBytes: 1 << 20})
		for range testseed.Size(300, 5000) {
			key := strings.Repeat(string(rune('a'+rng.IntN(8))), rng.IntN(4))
			var err error
			switch copies := rng.Int64N(5) - 2; rng.IntN(6) {
			case 0:
				delete(model, key)
				err = bag.Remove([]byte(key))
			case 1:
				var got []string
				most := 1 + rng.IntN(20)
				err = bag.Each([]byte(key), func(k []byte) bool {
					got = append(got, string(k))
					return len(got) < most
				})
				want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(k string) bool { return k < key || model[k] == 0 })
				if want = want[:min(most, len(want))]; !slices.Equal(got, want) {
					t.Fatalf("seed %d, %d bytes: from %q on the bag has %q, want %q", seed, memory, key, got, want)
				}
			default:
				model[key] += copies
				err = bag.Add([]byte(key), copies)
			}
			if err != nil || bag.bytes > memory {
				t.Fatalf("seed %d: the bag holds %d of %d bytes: %v", seed, bag.bytes, memory, err)
			}
		}
		if _, err := disk.Stat("/bag"); (err == nil) != (memory < 1<<20) {
			t.Errorf("with %d bytes, its directory: %v", memory, err)
		}
		if err := bag.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.Stat("/bag"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("after Close, its directory: %v", err)
		}
	}
}
