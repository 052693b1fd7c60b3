package held

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestIndexAgainstModel looks each new row up among the rows so far, and has every row reported as
// unmatched once and on time, while small panes end, are halved, overlap and are evicted.
func TestIndexAgainstModel(t *testing.T) {
	for seed := range testseed.Fresh(testseed.Size(6, 300)) {
		f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		span := []int64{0, 2000, 3 * second, 60 * second}[rng.IntN(4)]
		var tasks []*Index
		var byKey [6][]row
		waiting := map[int64]row{}
		now, id := int64(-50*second), int64(0)
		for step := range 50 {
			if step == 0 || rng.IntN(12) == 0 {
				for _, x := range tasks {
					f.must(x.Flush())
				}
				f.commit()
				tasks = nil
				for _, v := range f.restart(1 + rng.Int32N(3)) {
					x, err := OpenIndex(v, 0, f.schema, []int{0}, max(1, span/2), true)
					f.must(err)
					x.full, tasks = 100<<(seed%12), append(tasks, x)
				}
			}
			rows := randomRows(rng, now, id)
			for _, r := range rows {
				waiting[r.id], byKey[r.key] = r, append(byKey[r.key], r)
			}
			id, now = id+int64(len(rows)), now+rng.Int64N(20*second)
			for i, x := range tasks {
				f.must(x.Add(f.batch(i, rows), func(p *Pane, from int) error {
					found := partners(x, p, from, span)
					for j := from; j < p.Len(); j++ {
						var want []int64
						for _, r := range byKey[p.Cols[0].I64[j]] {
							if r.id <= p.Cols[1].I64[p.Len()-1] && r.at >= p.Times[j]-span && r.at <= p.Times[j]+span {
								want = append(want, r.id)
							}
						}
						if got := slices.Sorted(slices.Values(found[int32(j)])); !slices.Equal(got, want) {
							t.Fatalf("seed %d: row %d finds %v, want %v", seed, p.Cols[1].I64[j], got, want)
						}
					}
					return nil
				}))
				f.must(x.Unmatched(now, func(p *Pane, rows []int32) error {
					for _, j := range rows {
						if _, ok := waiting[p.Cols[1].I64[j]]; !ok || p.Times[j] >= now {
							t.Fatalf("seed %d: the row of %d is reported at %d; waiting: %t", seed, p.Times[j], now, ok)
						}
						delete(waiting, p.Cols[1].I64[j])
					}
					return nil
				}))
				x.Evict(now - span)
				if slices.ContainsFunc(x.Panes(), func(p *Pane) bool { return p.last < now-span }) {
					t.Fatalf("seed %d: an expired pane stays", seed)
				}
			}
			if slices.ContainsFunc(slices.Collect(maps.Values(waiting)), func(r row) bool { return r.at < now }) {
				t.Fatalf("seed %d: a row is not reported at %d", seed, now)
			}
		}
	}
}

// partners returns the ids of the rows within span of each row of p, from the given one on.
func partners(x *Index, p *Pane, from int, span int64) map[int32][]int64 {
	found := map[int32][]int64{}
	for _, q := range x.Near(slices.Min(p.Times[from:])-span, slices.Max(p.Times[from:])+span) {
		for _, row := range q.Candidates(nil, p, from, span, span) {
			for _, i := range q.Find(nil, p, row, p.Times[row]-span, p.Times[row]+span) {
				found[row] = append(found[row], q.Cols[1].I64[i])
			}
		}
	}
	return found
}

// A lookup once walked all rows of its key in a second, and a quiet stream had a pane for each row.
func TestIndexCostFollowsRows(t *testing.T) {
	const n = 10_000
	for _, step := range []int64{100, second} {
		f := newFixture(t)
		x, err := OpenIndex(f.restart(1)[0], 0, f.schema, []int{0}, 1, false)
		f.must(err)
		for rows := range slices.Chunk(steadyRows(n, step), 500) {
			f.must(x.Add(f.batch(0, rows), func(p *Pane, from int) error { partners(x, p, p.Len()-1, step); return nil }))
		}
		if len(x.Panes()) > n/1000 {
			t.Errorf("%d rows, %d us apart, take %d panes", n, step, len(x.Panes()))
		}
		for _, p := range x.Panes() {
			if p.busyRows != p.Len() {
				t.Errorf("lookups walk %d rows of one key", p.Len()-p.busyRows)
			}
		}
	}
}

// Each lonely row leaves once and on time, while the buckets of a long pane get narrower.
func TestLonelyRowsOfALongPane(t *testing.T) {
	const length, rows = 1_000_003 * second, 1000
	rng := rand.New(rand.NewPCG(1, 0))
	x := &Index{state: &store{}, outer: true, reported: columnar.MinTime}
	p := newIndexPane(&columnar.Schema{}, 0)
	x.panes = append(x.panes, p)
	pending := make([]int, rows)
	now := int64(0)
	for n := range int64(rows) {
		p.Times = append(p.Times, now+rng.Int64N(length-now))
		p.Keys.Hash, p.Keys.Partition = append(p.Keys.Hash, 0), append(p.Keys.Partition, 0)
		p.cover(p.Times[n:])
		x.index(p, func(int32) int64 { return columnar.MinTime })
		now = (n + 1) * length / rows
		err := x.Unmatched(now, func(_ *Pane, outer []int32) error {
			for _, i := range outer {
				pending[i]++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for i, at := range p.Times {
			if pending[i] != bit(at < now) {
				t.Fatalf("at %d the row of %d has left %d times", now, at, pending[i])
			}
		}
	}
	if size := p.overhead(); size > 100*rows {
		t.Errorf("the index of %d rows takes %d bytes", rows, size)
	}
}
