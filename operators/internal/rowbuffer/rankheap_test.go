package rowbuffer

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestLongRankings: heaps of several keys grow side by side, and each stays a heap, which bounds
// the steps of an insertion. A row once walked a list of all rows of its key.
func TestLongRankings(t *testing.T) {
	const limit, keys = 300, 3
	f, rng := newFixture(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	r, err := OpenRanked(f.restart(1)[0], 0, f.schema, []int{0}, Limit{Rows: limit}, orderByID)
	f.must(err)
	var all []row
	for _, id := range rng.Perm(5000) {
		all = append(all, row{key: int64(id % keys), id: int64(id)})
	}
	for rows := range slices.Chunk(all, 100) {
		b := f.batch(0, rows)
		byID, _ := orderByID(b)
		f.must(r.Add(0, b, b.Sel, byID))
		f.must(r.Flush())
		w := r.windows[0]
		for _, h := range w.heaps {
			for i := int32(1); i < h.count; i++ {
				if w.comparePlaces(w.places[h.at+i], w.places[h.at+(i-1)/2], r) > 0 {
					t.Fatalf("place %d is worse than its parent", i)
				}
			}
		}
	}
	n := int64(0)
	f.must(r.Release(func(int64) (int64, bool) { return 0, true }, func(b *columnar.Batch, ranks []int64) error {
		for i, id := range columnar.Int64s(b.Cols[1]) {
			if id != n%limit*keys+n/limit || ranks[i] != n%limit+1 {
				t.Fatalf("result %d is %d with rank %d", n, id, ranks[i])
			}
			n++
		}
		return nil
	}))
	if n != limit*keys {
		t.Errorf("%d results", n)
	}
}
