package rowbuffer

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func orderByID(b *columnar.Batch) (*columnar.Keys, error) {
	byID := &columnar.Keys{}
	new(columnar.KeyEncoder).Encode(b, []int{1}, 1, byID)
	return byID, nil
}

// offer adds a task's share of some rows to a window.
func offer(f *fixture, r *Ranked, task int, label int64, rows []row) {
	b := f.batch(task, rows)
	order, _ := orderByID(b)
	f.must(r.Add(label, b, b.Sel, order))
	f.must(r.FlushIfFull())
}

// TestRankedAgainstModel emits the least ids of each key once, some of which repeat or tie, while windows
// spill, and close in steps between which a restart regroups the partitions. Peek and Keys agree with
// what is still to come.
func TestRankedAgainstModel(t *testing.T) {
	type group struct{ label, key int64 }
	for seed := range testseed.Explore(testseed.Size(6, 40)) {
		f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		limit, keys, ties := 1+rng.IntN(4), 1+rng.Int64N(20), rng.IntN(2) == 0
		var tasks []*Ranked
		restart := func() {
			endEpoch(f, tasks...)
			tasks = nil
			for _, v := range f.restart(1 + rng.Int32N(3)) {
				r, err := OpenRanked(v, 0, f.schema, []int{0}, Limit{Rows: limit, Ties: ties}, orderByID)
				f.must(err)
				r.batchRows, tasks = 1+rng.IntN(10), append(tasks, r)
			}
		}
		want := map[group][]int64{}
		collect := func(into map[group][]int64) func(b *columnar.Batch, ranks []int64) error {
			return func(b *columnar.Batch, ranks []int64) error {
				for i, r := range rowsOf(b) {
					g := group{r.at, r.key}
					into[g] = append(into[g], r.id)
					rank := len(into[g])
					if ties {
						rank = 1 + slices.Index(into[g], r.id)
					}
					if ranks[i] != int64(rank) || b.Pos.Offset[i] != r.id {
						t.Fatalf("seed %d: %v has rank %d and offset %d in %v", seed, r, ranks[i], b.Pos.Offset[i], into[g])
					}
				}
				return nil
			}
		}
		commit := func() {
			endEpoch(f, tasks...)
			got := map[group][]int64{}
			for p := range int32(testPartitions) {
				r := tasks[int(p)%len(tasks)]
				for from := []byte(nil); ; {
					listed, err := r.Keys(p, from, 5)
					if f.must(err); len(listed) == 0 {
						break
					}
					for _, key := range listed {
						f.must(r.Peek(p, key, func(label int64) int64 { return label }, collect(got)))
						from = append(key, 0)
					}
				}
			}
			if !maps.EqualFunc(got, want, slices.Equal) {
				t.Fatalf("seed %d: the open windows have %v, want %v", seed, got, want)
			}
		}
		restart()
		for now := range int64(testseed.Size(5, 10)) {
			for range 8 {
				label, rows := now+rng.Int64N(3), make([]row, 1+rng.IntN(40))
				for i := range rows {
					rows[i] = row{key: rng.Int64N(keys), id: rng.Int64N(30) - now}
					g := group{label, rows[i].key}
					ids := slices.SortedFunc(slices.Values(append(want[g], rows[i].id)), cmp.Compare)
					n := min(limit, len(ids))
					for ties && n < len(ids) && ids[n] == ids[n-1] {
						n++
					}
					want[g] = ids[:n]
				}
				for i, r := range tasks {
					offer(f, r, i, label, rows)
				}
				if f.changeBudget(seed, rng); rng.IntN(12) == 0 {
					restart()
				} else if rng.IntN(2) == 0 {
					endEpoch(f, tasks...)
				}
			}
			f.changeBudget(seed, rng)
			for more := true; more; {
				more = false
				got := map[group][]int64{}
				for _, r := range tasks {
					more = f.unfinished(r.Release(func(label int64) (int64, bool) { return label, label <= now }, collect(got))) || more
				}
				for g, ids := range got {
					if !slices.Equal(ids, want[g]) {
						t.Fatalf("seed %d: %v has %v, want %v", seed, g, ids, want[g])
					}
					delete(want, g)
				}
				if f.changeBudget(seed, rng); rng.IntN(8) == 0 {
					restart()
				} else if rng.IntN(8) == 0 {
					commit()
				}
			}
			for g := range want {
				if g.label <= now {
					t.Fatalf("seed %d: %v is not emitted", seed, g)
				}
			}
		}
	}
}
