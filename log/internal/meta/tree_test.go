package meta

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestTreeAgainstMap does random changes on a tree and a map, keeps old versions
// and finds them unchanged.
func TestTreeAgainstMap(t *testing.T) {
	seed := testseed.Get(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	type version struct {
		tree  tree[int, int]
		model map[int]int
	}
	now := version{newTree[int, int](cmp.Compare), map[int]int{}}
	var kept []version
	for i := range 20_000 {
		key := rng.IntN(500)
		if i%200 == 0 {
			kept = append(kept, version{now.tree, maps.Clone(now.model)})
		}
		if rng.IntN(5) < 3 {
			now.tree = treeSet(now.tree, key, i)
			now.model[key] = i
		} else {
			now.tree = treeRemove(now.tree, key)
			delete(now.model, key)
		}
	}
	for _, v := range append(kept, now) {
		var keys []int
		for k, got := range treeAll(v.tree) {
			keys = append(keys, k)
			if want := v.model[k]; got != want {
				t.Fatalf("key %d has %d, want %d", k, got, want)
			}
		}
		if want := slices.Sorted(maps.Keys(v.model)); !slices.Equal(keys, want) || v.tree.count != len(want) {
			t.Fatalf("%d keys in a tree of %d, want %d", len(keys), v.tree.count, len(want))
		}
		checkBalance(t, v.tree.root)
	}
}

// TestTreeDifference compares versions of a tree that are near and far from each other,
// and counts what it looks at: the difference of two large trees that differ by a few
// keys must not cost a walk.
func TestTreeDifference(t *testing.T) {
	seed := testseed.Get(t)
	rng := rand.New(rand.NewPCG(seed, 2))
	type version struct {
		tree  tree[int, int]
		model map[int]int
	}
	now := version{newTree[int, int](cmp.Compare), map[int]int{}}
	versions := []version{{now.tree, map[int]int{}}}
	for i := range 3000 {
		if key := rng.IntN(400); rng.IntN(5) < 3 {
			now.tree, now.model[key] = treeSet(now.tree, key, i), i
		} else {
			now.tree = treeRemove(now.tree, key)
			delete(now.model, key)
		}
		if rng.IntN(30) == 0 {
			versions = append(versions, version{now.tree, maps.Clone(now.model)})
		}
	}
	for range 300 {
		from, to := versions[rng.IntN(len(versions))], versions[rng.IntN(len(versions))]
		got := maps.Clone(from.model)
		last := -1
		for k, c := range difference(from.tree, to.tree) {
			was, had := from.model[k]
			if k <= last || c.had != had || c.old != was {
				t.Fatalf("key %d after %d: %+v, it was %d, %v", k, last, c, was, had)
			}
			last = k
			if delete(got, k); c.has {
				got[k] = c.new
			}
		}
		if !maps.Equal(got, to.model) {
			t.Fatalf("the difference leads to %v, want %v", got, to.model)
		}
	}
	compared := 0
	large := newTree[int, int](func(a, b int) int { compared++; return cmp.Compare(a, b) })
	for i := range 100_000 {
		large = treeSet(large, i, i)
	}
	changed := treeSet(treeRemove(treeSet(large, 500, -1), 70_000), 200_000, 1)
	compared = 0
	var keys []int
	for k := range difference(large, changed) {
		keys = append(keys, k)
	}
	if !slices.Equal(keys, []int{500, 70_000, 200_000}) || compared > 200 {
		t.Errorf("keys %v after %d comparisons", keys, compared)
	}
}

func checkBalance[K, V any](t *testing.T, n *node[K, V]) int {
	if n == nil {
		return 0
	}
	l, r := checkBalance(t, n.left), checkBalance(t, n.right)
	if l-r > 1 || r-l > 1 || n.height != 1+max(l, r) {
		t.Fatalf("children of height %d and %d under %d", l, r, n.height)
	}
	return n.height
}

func TestTreeWalkStops(t *testing.T) {
	tr := newTree[int, int](cmp.Compare)
	for i := range 100 {
		tr = treeSet(tr, i, i)
	}
	seen := 0
	for k := range treeAll(tr) {
		if seen++; k == 41 {
			break
		}
	}
	if seen != 42 {
		t.Errorf("walked %d keys", seen)
	}
}
