package held

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestRowsAgainstModel releases every row once, on time and in order, while small panes end, are
// halved and overlap. A restart regroups the partitions and sets the watermark back.
func TestRowsAgainstModel(t *testing.T) {
	for seed := range testseed.Fresh(testseed.Size(8, 300)) {
		f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		var tasks []*Rows
		waiting := map[int64]row{}
		now, id := int64(-50*second), int64(0)
		for step := range 100 {
			if step == 0 || rng.IntN(12) == 0 {
				for _, r := range tasks {
					f.must(r.Flush())
				}
				f.commit()
				tasks, now = nil, now-rng.Int64N(20*second)
				for _, v := range f.restart(1 + rng.Int32N(3)) {
					r, err := Open(v, 0, f.schema, []int{0})
					f.must(err)
					r.full, tasks = 100<<(seed%6), append(tasks, r)
				}
			}
			rows := randomRows(rng, now, id)
			for _, r := range rows {
				waiting[r.id] = r
			}
			id, now = id+int64(len(rows)), now+rng.Int64N(10*second)
			if step == 99 {
				now = columnar.MaxTime
			}
			for i, r := range tasks {
				f.must(r.Add(f.batch(i, rows)))
				var got []row
				f.must(r.Release(now, func(b *columnar.Batch) error {
					for j, at := range b.EventTime {
						got = append(got, row{columnar.Int64s(b.Cols[0])[j], columnar.Int64s(b.Cols[1])[j], at})
					}
					return nil
				}))
				if !slices.IsSortedFunc(got, func(a, b row) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id)) }) {
					t.Fatalf("seed %d: out of order: %v", seed, got)
				}
				for _, g := range got {
					if have, ok := waiting[g.id]; !ok || have != g || g.at >= now {
						t.Fatalf("seed %d: %v is released at %d; waiting: %t", seed, g, now, ok)
					}
					delete(waiting, g.id)
				}
				if rng.IntN(3) == 0 {
					f.must(r.Flush())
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
