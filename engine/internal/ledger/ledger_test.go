package ledger

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

func onSeeds(t *testing.T, test func(*testing.T, *rand.Rand, *statestore.Task)) {
	for seed := range testseed.Range(testseed.Size(16, 50)) {
		task := newTask(t, []int64{0, 1 << 20}[seed%2])
		if test(t, rand.New(rand.NewPCG(seed, 0)), task); t.Failed() {
			t.Fatalf("seed %d; run again with -seed", seed)
		}
	}
}

func newTask(t *testing.T, budget int64) *statestore.Task {
	store, err := statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Budget: statestore.NewBudget(budget), Identity: statestore.Identity{Pipeline: "p", Partitions: 3}})
	must(t, err)
	t.Cleanup(func() { store.Close() })
	task, err := store.Task([]int32{0, 1, 2})
	must(t, err)
	return task
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, task *statestore.Task) *Book {
	book, err := Open(task.View("ledgers"))
	must(t, err)
	return book
}

// commit ends an epoch and returns the number of its changelog records.
func commit(t *testing.T, task *statestore.Task) (records int) {
	must(t, task.Changes(func(int32, []byte, []byte) error { records++; return nil }))
	task.Commit()
	must(t, task.Evict())
	return records
}

// reconcile repeats step, each time in an epoch of its own, until it is done. It returns the number of
// changelog records, or -1 if it took several epochs.
func reconcile(t *testing.T, task *statestore.Task, book *Book, step func() (done bool, err error)) (records int) {
	for {
		done, err := step()
		must(t, err)
		if n := commit(t, task); done {
			return cmp.Or(records, n)
		}
		book.KeepFlushNumbers()
		records = -1
	}
}

type change struct {
	key, value int64
	back       bool
}

var schema, _ = columnar.NewSchema(
	columnar.Column{Name: "key", Type: columnar.Type{Kind: columnar.Int64}},
	columnar.Column{Name: "value", Type: columnar.Type{Kind: columnar.Int64}},
)

// batch returns the changes as rows whose event time is their value.
func batch(changes ...change) *columnar.Batch {
	keys, values := columnar.NewBuffer(schema.Columns[0].Type, 0), columnar.NewBuffer(schema.Columns[1].Type, 0)
	b := &columnar.Batch{Schema: schema, Rows: len(changes)}
	for _, c := range changes {
		keys.AppendInt64(c.key)
		values.AppendInt64(c.value)
		b.Back, b.EventTime = append(b.Back, c.back), append(b.EventTime, c.value)
	}
	b.Cols = []arrow.Array{keys.Array(), values.Array()}
	return b
}

func changesOf(b *columnar.Batch) (all []change) {
	for i := range b.Selected() {
		all = append(all, change{columnar.Int64s(b.Cols[0])[i], columnar.Int64s(b.Cols[1])[i], b.Back[i]})
	}
	return all
}

// edit changes a table at random and returns how.
func edit(rng *rand.Rand, table map[int64]int64) (changes []change) {
	for range rng.IntN(6) {
		key := rng.Int64N(5)
		if value, ok := table[key]; ok {
			changes = append(changes, change{key, value, true})
			delete(table, key)
		}
		if rng.IntN(3) > 0 {
			table[key] = rng.Int64N(3)
			changes = append(changes, change{key, table[key], false})
		}
	}
	return changes
}

// TestTableFollowsEachEndFlush: after any history the sink holds the table of the last end-of-input flush, and
// the committed table once flushes cease.
func TestTableFollowsEachEndFlush(t *testing.T) {
	onSeeds(t, func(t *testing.T, rng *rand.Rand, task *statestore.Task) {
		state, sink := map[int64]int64{}, map[int64]int64{}
		write := func(b *columnar.Batch) error {
			for _, c := range changesOf(b) {
				if sink[c.key] = c.value; c.back {
					delete(sink, c.key)
				}
			}
			return nil
		}
		push := func(l *Table, changes []change) {
			for part := range slices.Chunk(changes, 1+rng.IntN(4)) {
				b, err := l.Filter(batch(part...), batch(part...))
				must(t, err)
				must(t, write(b))
			}
		}
		flushes := uint64(0)
		endFlush := func(changes []change) (records int) {
			if rng.IntN(3) == 0 { // an attempt fails after its first step
				book := open(t, task)
				flushes++
				book.BeginEndFlush(flushes)
				push(book.Table("out", schema, []int{0}), changes[:rng.IntN(len(changes)+1)])
				commit(t, task)
				records = -1
			}
			book := open(t, task)
			l := book.Table("out", schema, []int{0})
			flushes++
			book.BeginEndFlush(flushes)
			push(l, changes)
			return cmp.Or(records, reconcile(t, task, book, func() (bool, error) { return l.Reconcile(write) }))
		}
		for range 20 {
			push(open(t, task).Table("out", schema, []int{0}), edit(rng, state))
			commit(t, task)
			if rng.IntN(4) == 0 {
				continue // the run was stopped
			}
			closed := maps.Clone(state)
			changes := edit(rng, closed)
			first := endFlush(changes)
			if !maps.Equal(sink, closed) {
				t.Fatalf("the sink holds %v, want %v", sink, closed)
			}
			if records := endFlush(changes); records > 0 && first >= 0 || !maps.Equal(sink, closed) {
				t.Fatalf("the same flush again wrote %d records and left %v, want none and %v", records, sink, closed)
			}
		}
		book := open(t, task)
		l := book.Table("out", schema, []int{0})
		reconcile(t, task, book, func() (bool, error) { return l.Reconcile(write) })
		if !maps.Equal(sink, state) || !book.Empty() {
			t.Errorf("without a flush the sink holds %v, want %v; empty: %v", sink, state, book.Empty())
		}
	})
}

// inherit gives a ledger the entries that v0.4.0 made for provisional rows.
func inherit(t *testing.T, l *Stream, rows ...change) {
	l.encode(batch(rows...))
	copies := map[uint64]int{}
	for _, i := range l.sel {
		copies[binary.LittleEndian.Uint64(l.keys.Data[l.keys.Off[i]:])]++
	}
	must(t, l.Add(copies))
}

// TestStreamGetsEachRowOnce: with the rows that a flush holds back, the sink has every row that a single run would have
// written. Each of its other rows is one of an older release, and has been counted as outdated.
func TestStreamGetsEachRowOnce(t *testing.T) {
	onSeeds(t, func(t *testing.T, rng *rand.Rand, task *statestore.Task) {
		final, sink, surplus := map[change]int{}, map[change]int{}, int64(0)
		draw := func(into map[change]int) (rows []change) {
			for range 1 + rng.IntN(6) {
				rows = append(rows, change{key: rng.Int64N(2), value: rng.Int64N(2)})
				into[rows[len(rows)-1]]++
			}
			return rows
		}
		push := func(l *Stream, rows []change, into map[change]int) {
			b, err := l.Filter(batch(rows...))
			must(t, err)
			for _, c := range changesOf(b) {
				into[c]++
			}
		}
		for endFlush := range uint64(20) {
			book := open(t, task)
			l := book.Stream("out", 0)
			if book.Empty() {
				inherit(t, l, slices.Concat(draw(sink), draw(sink), draw(sink))...)
			}
			push(l, draw(final), sink)
			commit(t, task)
			want, sink := maps.Clone(final), maps.Clone(sink)
			book.BeginEndFlush(endFlush + 1)
			push(l, draw(want), sink)
			reconcile(t, task, book, func() (bool, error) {
				outdated, done, err := l.Reconcile()
				surplus += outdated
				return done, err
			})
			var extra int64
			for row := range sink {
				extra += int64(sink[row] - want[row])
			}
			for row := range want {
				if sink[row] < want[row] || extra != surplus {
					t.Fatalf("the sink holds %v, want %v and %d outdated rows", sink, want, surplus)
				}
			}
		}
	})
}

func TestStreamExpiresBehindTheWatermark(t *testing.T) {
	task := newTask(t, 1<<20)
	book := open(t, task)
	l := book.Stream("out", 0)
	inherit(t, l, change{1, 10, false}, change{1, 20, false})
	book.BeginEndFlush(1) // which finds their event times
	_, err := l.Filter(batch(change{1, 10, false}, change{1, 20, false}))
	must(t, err)
	_, _, err = l.Reconcile()
	must(t, err)
	commit(t, task)

	l = open(t, task).Stream("out", 0)
	if outdated, done, err := l.Expire(20); outdated != 1 || !done || err != nil {
		t.Errorf("%d rows are outdated (%v), want the one before the watermark", outdated, err)
	}
	b, err := l.Filter(batch(change{1, 10, false}, change{1, 20, false}))
	must(t, err)
	if got := changesOf(b); !slices.Equal(got, []change{{1, 10, false}}) {
		t.Errorf("the sink gets %v, want only the row that has expired", got)
	}
}

func TestLedgersOfRemovedSinksAreDropped(t *testing.T) {
	task := newTask(t, 1<<20)
	must(t, open(t, task).Stream("old", 0).Add(map[uint64]int{7: 2}))
	commit(t, task)
	book := open(t, task)
	book.Stream("new", 0)
	if book.DropUnopened(); !book.Empty() {
		t.Error("the ledger of the removed sink is still there")
	}
}
