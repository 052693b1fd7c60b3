package rowbuffer

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Queue buffers rows in arrival order, with all their metadata, until it is drained.
//
// It is a Rows that sorts by a sequence number in place of the event time. The event time and
// Batch.Before travel in two more columns, which hold MinTime for a row without them.
type Queue struct {
	rows   *Rows
	schema *columnar.Schema
	timed  bool

	next     int64              // sequence number
	saved    int64              // its value at the last Flush
	numbered *statestore.Tables // holds it under the empty keys

	cols                  []arrow.Array
	numbers, times, early []int64
	none                  []int64 // all MinTime
}

// queueStep is the distance between sequence numbers. It gives a pane about 30,000 rows.
const queueStep = 32

// queuedTime is the type of the added columns. They are null in rows that a Rows has stored.
var queuedTime = columnar.Type{Kind: columnar.Int64, Nullable: true}

// OpenQueue restores a Queue from the given state space, which may have belonged to a Rows. key
// lists the key columns of schema, and timed is set if the rows of that Rows had event times.
func OpenQueue(v *statestore.View, space uint8, schema *columnar.Schema, key []int, timed bool) (*Queue, error) {
	stored, err := columnar.NewSchema(append(slices.Clone(schema.Columns),
		columnar.Column{Name: "= event time", Type: queuedTime}, columnar.Column{Name: "= before", Type: queuedTime})...)
	if err != nil {
		return nil, err
	}
	rows, err := Open(v, space, stored, key)
	if err != nil {
		return nil, err
	}
	q := &Queue{rows: rows, schema: schema, timed: timed}
	if q.numbered, err = rows.state.family(progressSpace, statestore.Layout{Words: 1}); err != nil {
		return nil, err
	}
	return q, q.findNext()
}

// findNext sets next above the numbers of all stored rows. It reads them only in state partitions that
// have not recorded it, as earlier versions did not.
func (q *Queue) findNext() error {
	state := q.rows.state
	table := q.numbered.Lookup(0)
	recorded := map[int32]bool{}
	err := state.readEach(table, func(partition int32, slot statestore.Slot) {
		q.next, recorded[partition] = max(q.next, int64(table.Words()[slot])), true
	})
	b := newBlock(state.schema)
	for _, partition := range state.view.Partitions() {
		for i := 0; i < len(q.rows.panes) && !recorded[partition] && err == nil; i++ {
			err = state.read(q.rows.panes[i].start, partition, b, func(*page) error {
				q.next = max(q.next, slices.Max(b.Times)+queueStep)
				b.reset()
				return nil
			})
		}
	}
	return err
}

// Add appends the rows of a batch.
func (q *Queue) Add(b *columnar.Batch) error {
	q.numbers = slices.Grow(q.numbers[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		q.numbers[i] = q.next
		q.next += queueStep
	}
	q.cols = append(append(q.cols[:0], b.Cols...), q.column(b.EventTime, b.Rows), q.column(b.Before, b.Rows))
	c := *b
	c.Cols, c.EventTime = q.cols, q.numbers
	return q.rows.Add(&c)
}

func (q *Queue) column(times []int64, rows int) arrow.Array {
	if times == nil {
		for len(q.none) < rows {
			q.none = append(q.none, columnar.MinTime)
		}
		times = q.none
	}
	return columnar.Integers(queuedTime, times[:rows])
}

// Drain calls fn with all rows, like Rows.Release. Rows that are added between its steps come last.
func (q *Queue) Drain(fn func(b *columnar.Batch) error) error {
	return q.DrainWhile(func(b *columnar.Batch) (int, error) { return b.Rows, fn(b) })
}

// DrainWhile is to Drain what Rows.ReleaseWhile is to Rows.Release.
func (q *Queue) DrainWhile(fn func(b *columnar.Batch) (int, error)) error {
	return q.DrainBefore(q.next, fn)
}

// End returns a number above those of all rows so far, and no higher than that of any later one.
func (q *Queue) End() int64 { return q.next }

// Empty reports whether all rows have been drained.
func (q *Queue) Empty() bool { return q.rows.Earliest() == columnar.MaxTime }

// DrainBefore is DrainWhile for the rows that had been added when End returned end.
func (q *Queue) DrainBefore(end int64, fn func(b *columnar.Batch) (int, error)) error {
	n := len(q.schema.Columns)
	err := q.rows.ReleaseWhile(end, func(b *columnar.Batch) (int, error) {
		var sorted []int64
		if q.timed {
			sorted = b.EventTime
		}
		c := *b
		c.Schema, c.Cols = q.schema, b.Cols[:n]
		c.EventTime, c.Before = timesOf(&q.times, b.Cols[n], sorted), timesOf(&q.early, b.Cols[n+1], nil)
		return fn(&c)
	})
	if err == nil && end == q.next {
		q.numbered.Drop(0)
		q.saved = q.next
	}
	return err
}

// timesOf copies an added column into *buf, with nulls taken from otherwise, if it is not nil.
// It returns nil if no row has a time.
func timesOf(buf *[]int64, column arrow.Array, otherwise []int64) []int64 {
	times := append((*buf)[:0], column.(*array.Int64).Int64Values()...)
	*buf = times
	for i := range times {
		switch {
		case column.IsValid(i):
		case otherwise != nil:
			times[i] = otherwise[i]
		default:
			times[i] = columnar.MinTime
		}
	}
	if slices.Max(times) == columnar.MinTime {
		return nil
	}
	return times
}

// Flush writes the epoch's rows to state. Call it before every epoch ends.
func (q *Queue) Flush() error {
	if q.next > q.saved {
		table := q.numbered.At(0)
		slots, err := q.rows.state.emptyKeys().Upsert(table)
		if err != nil {
			return err
		}
		for _, slot := range slots {
			table.Words()[slot] = uint64(q.next)
		}
		q.saved = q.next
	}
	return q.rows.Flush()
}
