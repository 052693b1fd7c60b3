package rowbuffer

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// These tests hold many times the budget, in rows of 2 KiB.
const smallBudget = 1 << 20

// newTightFixture returns a fixture with smallBudget, and rows with distinct keys, all at time 0, in random
// order. When the test ends, memory must have stayed level.
func newTightFixture(t *testing.T) (*fixture, []row) {
	f := newFixture(t)
	f.budget.SetLimit(smallBudget)
	f.padding = slices.Repeat([]byte("x"), 2<<10)
	var rows []row
	for _, id := range rand.New(rand.NewPCG(testseed.Get(t), 0)).Perm(testseed.Size(1500, 12_000)) {
		rows = append(rows, row{key: int64(id), id: int64(id)})
	}
	t.Cleanup(func() {
		if f.resident > smallBudget || f.peak > 20*smallBudget { // a step handles at least a page of 2 MiB, in a few copies
			t.Errorf("state took %d bytes between epochs, and %d within one", f.resident, f.peak)
		}
	})
	return f, rows
}

// inSteps repeats a call until it has finished. Epochs are always full, so that must take several.
func inSteps(f *fixture, call func() error, commit func()) {
	f.tasks[0].LimitEpoch(func() bool { return true })
	steps := 1
	for ; f.unfinished(call()); steps++ {
		commit()
	}
	if commit(); steps < 2 {
		f.Errorf("it took %d step", steps)
	}
}

func TestOnePaneExceedsMemory(t *testing.T) {
	testseed.Long(t)
	f, rows := newTightFixture(t)
	r, err := Open(f.restart(1)[0], 0, f.schema, []int{0})
	f.must(err)
	for rows := range slices.Chunk(rows, 200) {
		f.must(r.Add(f.batch(0, rows)))
		endEpoch(f, r)
	}
	var got []row
	inSteps(f, func() error {
		return r.Release(1, func(b *columnar.Batch) error { got = append(got, rowsOf(b)...); return nil })
	}, func() { endEpoch(f, r) })
	if slices.SortFunc(rows, compareRows); !slices.Equal(got, rows) {
		t.Errorf("%d of %d rows were released, or they are out of order", len(got), len(rows))
	}
}

// Narrow rows are small in a stored batch, and large in the external sort.
func TestAPaneOfNarrowRowsExceedsMemory(t *testing.T) {
	testseed.Long(t)
	const count = 150_000
	f, _ := newTightFixture(t)
	f.padding = nil
	r, err := Open(f.restart(1)[0], 0, f.schema, []int{0})
	f.must(err)
	rows := make([]row, count)
	for i := range rows {
		rows[i] = row{key: int64(i), id: int64(i)}
	}
	for rows := range slices.Chunk(rows, 4000) {
		f.must(r.Add(f.batch(0, rows)))
		endEpoch(f, r)
	}
	released := 0
	inSteps(f, func() error {
		return r.Release(1, func(b *columnar.Batch) error { released += b.Len(); return nil })
	}, func() { endEpoch(f, r) })
	if released != count || f.peak > 10*smallBudget {
		t.Errorf("%d of %d rows were released, in %d bytes", released, count, f.peak)
	}
}

// Rows that arrive between the steps, also after a restart, come last.
func TestQueueExceedsMemory(t *testing.T) {
	f, rows := newTightFixture(t)
	var q *Queue
	restart := func() {
		var err error
		q, err = OpenQueue(f.restart(1)[0], 0, f.schema, []int{0}, true)
		f.must(err)
	}
	restart()
	for rows := range slices.Chunk(rows, 200) {
		f.must(q.Add(f.batch(0, rows)))
		endEpoch(f, q)
	}
	var got []row
	steps := 0
	inSteps(f, func() error {
		if steps++; steps == 2 {
			restart()
		}
		rows = append(rows, row{id: int64(-steps)})
		f.must(q.Add(f.batch(0, rows[len(rows)-1:])))
		return q.Drain(func(b *columnar.Batch) error { got = append(got, rowsOf(b)...); return nil })
	}, func() { endEpoch(f, q) })
	if !slices.Equal(got, rows) {
		t.Errorf("%d of %d rows were drained, or they are out of order", len(got), len(rows))
	}
}

func TestJoinExceedsMemory(t *testing.T) {
	testseed.Long(t)
	const span = 3600 * second
	f, rows := newTightFixture(t)
	sides, pairs, lonely := openSides(f, f.restart(1)[0], span), 0, 0
	for input, rows := range [][]row{rows, rows[:len(rows)/10]} {
		for rows := range slices.Chunk(rows, 200) {
			f.must(join(sides, input, f.batch(0, rows), span, func(own, other int64) { pairs += bit(own == other) }))
			endEpoch(f, sides[:]...)
		}
		if n := len(sides[0].Panes()); n > 0 {
			t.Errorf("%d panes remain in memory, for a restart to read", n)
		}
	}
	inSteps(f, func() error {
		return advance(sides, 3*span, span, func(_ *Pane, rows []int32) error { lonely += len(rows); return nil })
	}, func() { endEpoch(f, sides[:]...) })
	if pairs != len(rows)/10 || lonely != len(rows)-pairs {
		t.Errorf("%d rows make %d pairs, and %d are unmatched", len(rows), pairs, lonely)
	}
	if sides[0].spilling {
		t.Error("it still spills, although it is empty")
	}
}

func TestWindowExceedsMemory(t *testing.T) {
	testseed.Long(t)
	f, rows := newTightFixture(t)
	r, err := OpenRanked(f.restart(1)[0], 0, f.schema, []int{0}, Limit{Rows: 1}, orderByID)
	f.must(err)
	for rows := range slices.Chunk(rows, 200) {
		offer(f, r, 0, 0, rows)
		endEpoch(f, r)
	}
	var got []row
	due := func(int64) (int64, bool) { return 0, true }
	inSteps(f, func() error {
		return r.Release(due, func(b *columnar.Batch, _ []int64) error { got = append(got, rowsOf(b)...); return nil })
	}, func() { endEpoch(f, r) })
	if slices.SortFunc(rows, compareRows); !slices.Equal(got, rows) {
		t.Errorf("%d of %d rows were emitted, or they are out of order", len(got), len(rows))
	}
}
