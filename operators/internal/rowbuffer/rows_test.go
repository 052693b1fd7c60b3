package rowbuffer

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestRowsAgainstModel releases every row once, on time and in order, while small panes end, are
// halved, overlap and spill. A restart regroups the partitions, and sets the watermark back unless it
// falls between steps.
func TestRowsAgainstModel(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(4, 40)) {
		f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		var tasks []*Rows
		restart := func() {
			endEpoch(f, tasks...)
			tasks = nil
			for _, v := range f.restart(1 + rng.Int32N(3)) {
				r, err := Open(v, 0, f.schema, []int{0})
				f.must(err)
				r.full, r.batch, tasks = 100<<(seed%6), 1+rng.IntN(100), append(tasks, r)
			}
		}
		waiting := map[int64]row{}
		now, id, steps := int64(-50*second), int64(0), testseed.Size(50, 100)
		for step := range steps {
			if f.changeBudget(seed, rng); step == 0 || rng.IntN(12) == 0 {
				restart()
				now -= rng.Int64N(20 * second)
			}
			rows := randomRows(rng, now, id)
			for _, r := range rows {
				waiting[r.id] = r
			}
			id, now = id+int64(len(rows)), now+rng.Int64N(10*second)
			if step == steps-1 {
				now = columnar.MaxTime
			}
			for i, r := range tasks {
				f.must(r.Add(f.batch(i, rows)))
			}
			byKey := map[int64][]row{}
			for more := true; more; {
				more = false
				for _, r := range tasks {
					var got []row
					more = f.unfinished(r.Release(now, func(b *columnar.Batch) error { got = append(got, rowsOf(b)...); return nil })) || more
					if !slices.IsSortedFunc(got, compareRows) {
						t.Fatalf("seed %d: out of order: %v", seed, got)
					}
					for _, g := range got {
						if have, ok := waiting[g.id]; !ok || have != g || g.at >= now {
							t.Fatalf("seed %d: %v is released at %d; waiting: %t", seed, g, now, ok)
						}
						delete(waiting, g.id)
						byKey[g.key] = append(byKey[g.key], g)
					}
				}
				if more && rng.IntN(20) == 0 {
					restart()
				} else if rng.IntN(3) == 0 {
					endEpoch(f, tasks...)
				}
			}
			for _, got := range byKey {
				if !slices.IsSortedFunc(got, compareRows) {
					t.Fatalf("seed %d: out of order between steps: %v", seed, got)
				}
			}
			for _, r := range waiting {
				if r.at < now {
					t.Fatalf("seed %d: %v is not released at %d", seed, r, now)
				}
			}
		}
	}
}

func compareRows(a, b row) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id)) }

// A backfill with one row a second once took 5 kB and an output batch for each row.
func TestQuietRowsSharePanes(t *testing.T) {
	const n = 20_000
	for _, step := range []int64{second, -second, 3600 * second} {
		f := newFixture(t)
		r, err := Open(f.restart(1)[0], 0, f.schema, []int{0})
		f.must(err)
		for rows := range slices.Chunk(steadyRows(n, step), 500) {
			f.must(r.Add(f.batch(0, rows)))
		}
		f.must(r.Flush())
		size, batches := f.tasks[0].Stats().Bytes, 0
		f.must(r.Release(columnar.MaxTime, func(*columnar.Batch) error { batches++; return nil }))
		if size > 200*n || batches > n/1000 {
			t.Errorf("%d rows, %d us apart, take %d bytes and %d batches", n, step, size, batches)
		}
	}
}
