package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// matcher looks stream rows up in a table and emits the results. It is the part that lookupJoin and temporalJoin share.
type matcher struct {
	*lister
	operator.Uses
	stream int // the index of the input that is the stream
	schema *columnar.Schema
	on     []int // the stream's `on` columns
	key    []int // the `on` columns by which the stream is partitioned
	outer  bool  // unmatched stream rows are emitted
	table  joinedTable
	out    matches

	index      *table.Index // nil if `on` is the table's key
	candidates *candidates  // nil if `on` is the table's key, there is no `where`, and pairs are emitted
	burst      burst        // grows only with an index
}

// joinedTable is the table's side of a join.
type joinedTable interface {
	// Locate looks up the keys of a batch.
	Locate(b *columnar.Batch) error
	// Row returns the non-key columns of the match of that batch's n-th selected row.
	Row(n int) (row []byte, ok bool)
}

// State spaces of a stream-table join. The lower spaces belong to the table.
const (
	waitingSpace  = 3
	releasedSpace = 4
)

// Searches implements operator.Searcher.
func (j *matcher) Searches() bool { return j.index == nil || j.index.Shortlist != nil }

// withIndex calls fn with the index, if there is one.
func (j *matcher) withIndex(fn func(*table.Index) error) error {
	if j.index == nil {
		return nil
	}
	return fn(j.index)
}

// applyTableChanges calls apply with a batch of the table's changes, keyed by the table's key. It also updates the
// index, if the matcher has one.
func (j *matcher) applyTableChanges(b *columnar.Batch, apply func(*columnar.Batch) error) error {
	if j.index == nil {
		return apply(b)
	}
	return j.index.Apply(b, apply)
}

// join looks up rows in the table and emits the results, until the burst is full. It returns how many
// of the selected rows it has joined.
func (j *matcher) join(b *columnar.Batch, out operators.Output) (int, error) {
	if j.candidates != nil {
		return j.joinCandidates(b, out)
	}
	return b.Len(), j.joinByKey(b, out)
}

// joinByKey is join for a matcher without candidates.
func (j *matcher) joinByKey(b *columnar.Batch, out operators.Output) error {
	if err := j.table.Locate(b); err != nil {
		return err
	}
	n := -1
	for i := range b.Selected() {
		n++
		row, met := []byte(nil), false
		if !hasNull(b, j.on, i) {
			row, met = j.table.Row(n)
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

// matches collects stream rows with their matches and owns the output batch.
type matches struct {
	from   []int // by column: its index in the stream, or -1 for a table column
	cols   []*columnar.Buffer
	table  []*columnar.Buffer // the table's columns among cols, in table order
	rows   []int32
	bytes  int // the size of the matches of rows
	times  []int64
	before []int64
	pos    columnar.Positions
	traces columnar.Traces
	batch  columnar.Batch

	// repeated is set if a stream row can have several results. It holds the variable-size values of the stream's
	// batch, which then count toward bytes. Such results have no position.
	repeated *table.Encoded
	stamped  bool // the join is a commitJoin, so the rows' own times are in extra columns; see ownTimes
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

// add appends a row of b and its match, after a flush if that is needed.
func (m *matches) add(b *columnar.Batch, row int32, partner []byte, met bool, out operators.Output) error {
	if m.full() {
		if err := m.flush(b, out); err != nil {
			return err
		}
	}
	return m.append(row, partner, met)
}

func (m *matches) full() bool { return len(m.rows) == verb.ResultBatch || m.bytes >= verb.ResultBytes }

func (m *matches) append(row int32, partner []byte, met bool) error {
	m.rows, m.bytes = append(m.rows, row), m.bytes+len(partner)
	if m.repeated != nil {
		m.bytes += len(m.repeated.Key(row))
	}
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
	defer m.reset()
	return out.Emit(m.build(b))
}

// build returns the collected rows, which must all come from b.
func (m *matches) build(b *columnar.Batch) *columnar.Batch {
	for i, col := range m.cols {
		if m.from[i] >= 0 {
			col.Reset(col.Type)
			col.Gather(b.Cols[m.from[i]], m.rows)
		}
		m.batch.Cols[i] = col.Array()
	}
	m.batch.Rows = len(m.rows)
	times, before := b.EventTime, b.Before
	if m.stamped {
		times, before = ownTimes(b)
	}
	m.batch.EventTime, m.batch.Before = timesAt(&m.times, times, m.rows), timesAt(&m.before, before, m.rows)
	if m.repeated == nil {
		m.batch.Pos = m.pos.PassOn(b.Pos, m.rows)
	}
	m.batch.Traces = m.traces.Gather(b.Traces, m.rows)
	return &m.batch
}

func (m *matches) reset() {
	m.rows, m.bytes = m.rows[:0], 0
	for _, col := range m.table {
		col.Reset(col.Type)
	}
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
