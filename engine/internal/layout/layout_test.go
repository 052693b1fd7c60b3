package layout

import (
	"slices"
	"testing"
)

func TestPlaceBalancesAndMovesLeast(t *testing.T) {
	for _, partitions := range []int{1, 2, 3, 7, 16, 33, 100, 1024} {
		before := Place(partitions, 1)
		for shards := 2; shards <= min(partitions, 64); shards++ {
			placement, sizes := Place(partitions, shards), make([]int, shards)
			for p, shard := range placement {
				if sizes[shard]++; shard != before[p] && int(shard) != shards-1 {
					t.Fatalf("with %d shards, partition %d of %d moves between old shards", shards, p, partitions)
				}
			}
			if slices.Max(sizes)-slices.Min(sizes) > 1 || sizes[shards-1] != partitions/shards {
				t.Fatalf("%d partitions are shared as %v", partitions, sizes)
			}
			before = placement
		}
	}
}

// Workers of different releases must agree on the placement.
func TestPlaceIsFixed(t *testing.T) {
	if got, want := Place(8, 3), []int32{0, 0, 0, 2, 2, 1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("the placement is %v, want %v", got, want)
	}
}

func TestNewer(t *testing.T) {
	ascending := []*Layout{nil, {Epoch: 1}, {Epoch: 1, Cut: true}, {Epoch: 2}}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := Newer(a, b); got != ascending[max(i, j)] {
				t.Errorf("of %v and %v, %v is newer", a, b, got)
			}
		}
	}
}
