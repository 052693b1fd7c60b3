package builtin

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// tableJoin joins a stream with a table. State spaces 0 to 2 belong to the table; see
// versionedTable and currentTable.
//
// A row is buffered until the table's watermark passes it. The release progress is
// persisted: a restart resets the watermark, and a late row must not be buffered in a range
// that was already released.
type tableJoin struct {
	verb.NoHooks
	stream int // index of the input
	schema *columnar.Schema
	key    []int // columns of the stream that are matched
	outer  bool  // unmatched stream rows are emitted too
	table  joinedTable
	out    matches

	view     *statestore.View
	rows     *held.Rows         // buffered stream rows
	released *statestore.Tables // release progress, by state partition
	known    int64              // the table's watermark
	saved    int64              // the value of known last written to released
	before   map[int32]int64    // the contents of released at Open
	now      []int32            // rows that need not wait
	wait     []int32
	one      statekey.Builder
}

// joinedTable is the table's side of a join.
type joinedTable interface {
	open(v *statestore.View) error
	// known returns the table's initial watermark.
	known() int64
	// apply applies a batch of changes, and reports those that fail to out.
	apply(b *columnar.Batch, out operators.Output) error
	// begin must precede a series of calls to find.
	begin()
	// find returns the non-key columns of a key's row as of time t.
	find(partition int32, key []byte, t int64) (row []byte, ok bool)
	// advance signals that no lookup will ask for a time before watermark - lateness.
	advance(watermark int64) error
}

const (
	waitingSpace  = 3
	releasedSpace = 4
)

func (j *tableJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	j.view = ctx.State
	if err := j.table.open(ctx.State); err != nil {
		return err
	}
	if j.known = j.table.known(); j.known == columnar.MaxTime {
		return nil
	}
	if j.rows, err = held.Open(ctx.State, waitingSpace, j.schema, j.key); err != nil {
		return err
	}
	if j.released, err = ctx.State.Tables(releasedSpace, statestore.Layout{Words: 1}); err != nil {
		return err
	}
	j.saved, j.before = j.known, map[int32]int64{}
	left := j.released.At(0)
	for _, p := range ctx.State.Partitions() {
		if slot, ok := left.Find(p, nil); ok {
			j.before[p] = int64(left.Words()[slot])
		}
	}
	return nil
}

func (j *tableJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	if input != j.stream {
		return j.table.apply(b, out)
	}
	if j.known == columnar.MaxTime {
		return j.join(b, out)
	}
	j.now, j.wait = j.now[:0], j.wait[:0]
	for i := range b.Selected() {
		if t := b.EventTime[i]; t < j.known || t < j.releasedBefore(b.Keys.Partition[i]) {
			j.now = append(j.now, i)
		} else {
			j.wait = append(j.wait, i)
		}
	}
	if len(j.now) > 0 {
		if err := j.join(b.Select(j.now), out); err != nil {
			return err
		}
	}
	if len(j.wait) == 0 {
		return nil
	}
	return j.rows.Add(b.Select(j.wait))
}

func (j *tableJoin) releasedBefore(partition int32) int64 {
	if t, ok := j.before[partition]; ok {
		return t
	}
	return columnar.MinTime
}

// join looks up each row in the table and emits the results.
func (j *tableJoin) join(b *columnar.Batch, out operators.Output) error {
	j.table.begin()
	for i := range b.Selected() {
		t := int64(0)
		if b.EventTime != nil {
			t = b.EventTime[i]
		}
		row, met := []byte(nil), false
		if !hasNull(b, j.key, i) {
			row, met = j.table.find(b.Keys.Partition[i], b.Keys.Key(i), t)
		}
		if !met && !j.outer {
			continue
		}
		if err := j.out.add(b, i, row, met, out); err != nil {
			return err
		}
	}
	return j.out.flush(b, out)
}

// hasNull reports whether a row has a null in one of the columns.
func hasNull(b *columnar.Batch, columns []int, row int32) bool {
	for _, c := range columns {
		if b.Cols[c].IsNull(int(row)) {
			return true
		}
	}
	return false
}

// TableWatermark implements operators.TableWatcher.
func (j *tableJoin) TableWatermark(t int64, out operators.Output) error {
	j.known = max(j.known, t)
	return j.rows.Release(t, func(b *columnar.Batch) error { return j.join(b, out) })
}

func (j *tableJoin) Watermark(t int64, _ operators.Output) error { return j.table.advance(t) }

// FlushEpoch implements operators.EpochFlusher.
func (j *tableJoin) FlushEpoch(operators.Output) error {
	if j.known > j.saved && j.known != columnar.MaxTime {
		j.saved = j.known
		if err := j.saveProgress(); err != nil {
			return err
		}
	}
	return j.rows.Flush()
}

// saveProgress persists the time up to which rows have been released.
func (j *tableJoin) saveProgress() error {
	left := j.released.At(0)
	for _, p := range j.view.Partitions() {
		if j.releasedBefore(p) >= j.known {
			continue
		}
		slot, err := j.one.UpsertOne(left, p, nil)
		if err != nil {
			return err
		}
		left.Words()[slot] = uint64(j.known)
	}
	return nil
}

// matches collects stream rows with their matches and owns the output batch.
type matches struct {
	from   []int // by column: its index in the stream, or -1 for a table column
	cols   []*columnar.Buffer
	table  []*columnar.Buffer // the table's columns among cols, in table order
	rows   []int32
	bytes  int // of their matches
	times  []int64
	before []int64
	pos    columnar.Positions
	traces columnar.Traces
	batch  columnar.Batch
}

func newMatches(shape *pairShape, stream int) matches {
	m := matches{batch: columnar.Batch{Schema: shape.schema, Cols: make([]arrow.Array, len(shape.from))}}
	for i, c := range shape.schema.Columns {
		col := columnar.NewBuffer(c.Type, 0)
		m.cols, m.from = append(m.cols, col), append(m.from, shape.from[i][stream])
		if shape.from[i][stream] < 0 {
			m.table = append(m.table, col)
		}
	}
	return m
}

// add appends a row of b and its match.
func (m *matches) add(b *columnar.Batch, row int32, partner []byte, met bool, out operators.Output) error {
	if len(m.rows) == verb.ResultBatch || m.bytes >= verb.ResultBytes {
		if err := m.flush(b, out); err != nil {
			return err
		}
	}
	m.rows, m.bytes = append(m.rows, row), m.bytes+len(partner)
	if met {
		return columnar.DecodeKey(partner, m.table)
	}
	for _, col := range m.table {
		col.AppendNull()
	}
	return nil
}

// flush emits the collected rows, which must all come from b.
func (m *matches) flush(b *columnar.Batch, out operators.Output) error {
	if len(m.rows) == 0 {
		return nil
	}
	for i, col := range m.cols {
		if m.from[i] >= 0 {
			col.Reset(col.Type)
			col.Gather(b.Cols[m.from[i]], m.rows)
		}
		m.batch.Cols[i] = col.Array()
	}
	m.batch.Rows = len(m.rows)
	m.batch.EventTime, m.batch.Before = timesAt(&m.times, b.EventTime, m.rows), timesAt(&m.before, b.Before, m.rows)
	m.batch.Pos = m.pos.PassOn(b.Pos, m.rows)
	m.batch.Traces = m.traces.Gather(b.Traces, m.rows)
	err := out.Emit(&m.batch)
	m.rows, m.bytes = m.rows[:0], 0
	for _, col := range m.table {
		col.Reset(col.Type)
	}
	return err
}

// timesAt copies the times of rows into *buf and returns them, or nil if times is nil.
func timesAt(buf *[]int64, times []int64, rows []int32) []int64 {
	if times == nil {
		return nil
	}
	*buf = (*buf)[:0]
	for _, i := range rows {
		*buf = append(*buf, times[i])
	}
	return *buf
}
