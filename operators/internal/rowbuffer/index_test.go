package rowbuffer

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// TestIndexAgainstModel joins two inputs. Each pair is found once, and each row without a partner is
// reported once and on time, while small panes end, are halved, overlap, spill and are evicted.
func TestIndexAgainstModel(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(4, 40)) {
		f, rng := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		span := []int64{0, 2000, 3 * second, 60 * second}[rng.IntN(4)]
		var tasks [][2]*Index
		restart := func() {
			endEpoch(f, bothSides(tasks)...)
			tasks = nil
			for _, v := range f.restart(1 + rng.Int32N(3)) {
				sides := openSides(f, v, span)
				for _, x := range sides {
					x.full, x.keyed.full = 100<<(seed%12), 100<<(seed%7)
				}
				for _, p := range sides[0].Panes() {
					matchInMemory(sides[1], p, 0, span, func(int64, int64) {})
				}
				tasks = append(tasks, sides)
			}
		}
		var all [2][]row
		lonely := map[int64]row{}
		now, id := int64(-50*second), int64(0)
		for step := range testseed.Size(40, 60) {
			if f.changeBudget(seed, rng); step == 0 || rng.IntN(12) == 0 {
				restart()
			}
			input, rows, pairs := rng.IntN(2), randomRows(rng, now, id), map[[2]int64]int{}
			for _, r := range rows {
				lonely[r.id] = r
				for _, other := range all[1-input] {
					if other.key == r.key && other.at >= r.at-span && other.at <= r.at+span {
						pairs[[2]int64{r.id, other.id}]++
						delete(lonely, r.id)
						delete(lonely, other.id)
					}
				}
			}
			all[input], id, now = append(all[input], rows...), id+int64(len(rows)), now+rng.Int64N(20*second)
			for i, sides := range tasks {
				f.must(join(sides, input, f.batch(i, rows), span, func(own, other int64) { pairs[[2]int64{own, other}]-- }))
			}
			for pair, missing := range pairs {
				if missing != 0 {
					t.Fatalf("seed %d: the pair %v is missing %d times", seed, pair, missing)
				}
			}
			for more := true; more; {
				more = false
				for _, sides := range tasks {
					more = f.unfinished(advance(sides, now, span, func(p *Pane, rows []int32) error {
						for _, j := range rows {
							if _, ok := lonely[p.Cols[1].I64[j]]; !ok || p.Times[j] >= now-span {
								t.Fatalf("seed %d: the row of %d is reported at %d; lonely: %t", seed, p.Times[j], now, ok)
							}
							delete(lonely, p.Cols[1].I64[j])
						}
						return nil
					})) || more
				}
				if more && rng.IntN(20) == 0 {
					restart()
				} else if more && rng.IntN(3) == 0 {
					endEpoch(f, bothSides(tasks)...)
				}
			}
			for _, x := range bothSides(tasks) {
				if slices.ContainsFunc(x.Panes(), func(p *Pane) bool { return p.last < now-2*span }) ||
					slices.ContainsFunc(x.keyed.panes, func(p *keyedPane) bool { return p.last < now-2*span }) {
					t.Fatalf("seed %d: an expired pane stays", seed)
				}
			}
			if slices.ContainsFunc(slices.Collect(maps.Values(lonely)), func(r row) bool { return r.at < now-span }) {
				t.Fatalf("seed %d: a row is not reported at %d", seed, now)
			}
			if rng.IntN(2) == 0 {
				endEpoch(f, bothSides(tasks)...)
			}
		}
	}
}

// openSides opens the inputs of a full outer join.
func openSides(f *fixture, v *statestore.View, span int64) (sides [2]*Index) {
	for i := range sides {
		var err error
		sides[i], err = OpenIndex(v, uint8(i), f.schema, []int{0}, max(1, span/2), true)
		f.must(err)
	}
	return sides
}

func bothSides(tasks [][2]*Index) (all []*Index) {
	for _, sides := range tasks {
		all = append(all, sides[:]...)
	}
	return all
}

// join adds a batch to one input, and calls fn with the ids of each pair.
func join(sides [2]*Index, input int, b *columnar.Batch, span int64, fn func(own, other int64)) error {
	return sides[input].Add(b, func(p *Pane, from int) error {
		matchInMemory(sides[1-input], p, from, span, fn)
		return sides[1-input].FindSpilled(p, from, Reach{span, span}, func(q *Pane, owners []int32) error {
			for i, row := range owners {
				fn(p.Cols[1].I64[row], q.Cols[1].I64[i])
			}
			return nil
		})
	})
}

// matchInMemory calls fn with the ids of the rows of p, from the given one on, and of their partners in x.
func matchInMemory(x *Index, p *Pane, from int, span int64, fn func(own, other int64)) {
	for _, q := range x.Near(slices.Min(p.Times[from:])-span, slices.Max(p.Times[from:])+span) {
		for _, row := range q.Candidates(nil, p, from, Reach{span, span}) {
			for _, i := range q.Find(nil, p, row, p.Times[row]-span, p.Times[row]+span) {
				if fn(p.Cols[1].I64[row], q.Cols[1].I64[i]); x.outer {
					p.Resolved[row], q.Resolved[i] = true, true
				}
			}
		}
	}
}

// advance passes a watermark to both inputs.
func advance(sides [2]*Index, now, span int64, fn func(p *Pane, rows []int32) error) error {
	for i, x := range sides {
		if err := x.Unmatched(now-span, sides[1-i], Reach{span, span}, fn); err != nil {
			return err
		}
	}
	for _, x := range sides {
		x.Evict(now - 2*span)
	}
	return nil
}

// A lookup once walked all rows of its key in a second, and a quiet stream had a pane for each row.
func TestIndexCostFollowsRows(t *testing.T) {
	const n = 10_000
	for _, step := range []int64{100, second} {
		f := newFixture(t)
		x, err := OpenIndex(f.restart(1)[0], 0, f.schema, []int{0}, 1, false)
		f.must(err)
		for rows := range slices.Chunk(steadyRows(n, step), 500) {
			f.must(x.Add(f.batch(0, rows), func(p *Pane, from int) error {
				matchInMemory(x, p, p.Len()-1, step, func(int64, int64) {})
				return nil
			}))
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
	f := newFixture(t)
	sides := openSides(f, f.restart(1)[0], 0)
	x := sides[0]
	x.state.key = nil // the rows have no columns
	p := newIndexPane(&columnar.Schema{}, 0)
	x.panes = append(x.panes, p)
	pending := make([]int, rows)
	now := int64(0)
	for n := range int64(rows) {
		p.Times = append(p.Times, now+rng.Int64N(length-now))
		p.Keys.Hash, p.Keys.Partition = append(p.Keys.Hash, 0), append(p.Keys.Partition, 0)
		p.cover(p.Times[n:])
		x.index(p, nil)
		now = (n + 1) * length / rows
		err := x.Unmatched(now, sides[1], Reach{}, func(_ *Pane, outer []int32) error {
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
