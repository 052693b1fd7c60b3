package capture

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Dialect is what a Reader must know of a database.
type Dialect struct {
	// Place is the part of a record that says where in the log its transaction is. AppendPlace appends that of a row.
	Place       connectors.Part
	AppendPlace func(b *columnar.Buffer, c *Chunk, row int)
	// Lacking explains a value that is Unchanged or Unsent, if the database has such.
	Lacking map[Presence]error
	// Show, if set, returns a value for an error row, which can only hold UTF-8.
	Show func(c Column, text []byte) string
}

// Parts returns connectors.SourceSpec.Record.
func (d *Dialect) Parts() []connectors.Part {
	return []connectors.Part{
		{Name: "op", Type: columnar.Type{Kind: columnar.String}, Doc: "what happened to the row: `snapshot`, `insert`, `update` or `delete`"},
		{Name: "time", Type: columnar.Type{Kind: columnar.Timestamp}, Doc: "when the change was committed, or the snapshot taken, by the server's clock"},
		d.Place,
	}
}

var (
	errTruncated = errors.New("the table was truncated, and the server does not send the rows that it had")
	errTooNew    = errors.New("the change is older than the column")
)

// ColumnError is the error of a row that has a bad value.
type ColumnError struct {
	Column string
	Err    error
}

func (e *ColumnError) Error() string { return "column " + e.Column + ": " + e.Err.Error() }

func (e *ColumnError) Unwrap() error { return e.Err }

// decoder turns chunks into columns. It reuses its memory.
type decoder struct {
	schema  *columnar.Schema
	table   bool
	keyless bool // a delete needs the whole row
	dialect *Dialect
	parser  *Parser
	wanted  []wantedColumn
	nulls   []*columnar.Constant // by column; set if it is not wanted
	parts   []string
	records []*columnar.Buffer // by part

	kept  []int // by row of the batch: its index in the chunk
	read  connectors.Read
	batch columnar.Batch
	pos   columnar.Positions
	back  []bool
	idle  bool // the batch is empty
}

type wantedColumn struct {
	index  int
	key    bool // of a table
	buffer *columnar.Buffer
}

func newDecoder(dialect *Dialect, m Member) (*decoder, error) {
	d := &decoder{schema: m.Schema, table: m.Mode == AsTable, keyless: len(m.Key) == 0, dialect: dialect, parser: NewParser(m.Zone), parts: m.Env.Record(),
		nulls: make([]*columnar.Constant, len(m.Schema.Columns))}
	for i, column := range m.Schema.Columns {
		if key := slices.Contains(m.Key, ColumnName(column)); key || m.Want == nil || slices.Contains(m.Want, column.Name) {
			d.wanted = append(d.wanted, wantedColumn{i, key, columnar.NewBuffer(column.Type, 0)})
		} else {
			d.nulls[i] = columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull)
		}
	}
	parts := dialect.Parts()
	for _, name := range d.parts {
		i := slices.IndexFunc(parts, func(p connectors.Part) bool { return p.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("a change has no part %q", name)
		}
		d.records = append(d.records, columnar.NewBuffer(parts[i].Type, 0))
	}
	return d, nil
}

// decode returns a chunk's rows, valid until the next call.
func (d *decoder) decode(c *Chunk) *connectors.Read {
	if c.Empty() && d.idle { // most members of a changefeed, most of the time
		d.read = connectors.Read{Batch: &d.batch, Timestamps: d.read.Timestamps, Record: d.read.Record, Next: c.Next}
		return &d.read
	}
	d.reset(c)
	d.idle = c.Empty()
	for i, r := range c.Rows {
		if err := d.appendRow(c, i); err != nil {
			d.rollback()
			d.read.Errors = append(d.read.Errors, connectors.DecodeError{Offset: r.Offset, Raw: c.appendJSON(nil, i, d.dialect), Err: err})
			continue
		}
		d.kept, d.pos.Offset = append(d.kept, i), append(d.pos.Offset, r.Offset)
		d.back, d.read.Timestamps = append(d.back, r.Op == Delete), append(d.read.Timestamps, r.Timestamp)
	}
	d.batch.Rows = len(d.kept)
	if d.table && slices.Contains(d.back, true) {
		d.batch.Back = d.back
	}
	for i, null := range d.nulls {
		if null != nil {
			d.batch.Cols[i] = null.Array(len(d.kept))
		}
	}
	for _, w := range d.wanted {
		d.batch.Cols[w.index] = w.buffer.Array()
	}
	for i, name := range d.parts {
		d.read.Record = append(d.read.Record, d.part(c, name, d.records[i]))
	}
	return &d.read
}

func (d *decoder) reset(c *Chunk) {
	for _, w := range d.wanted {
		w.buffer.Reset(w.buffer.Type)
	}
	d.kept = d.kept[:0]
	d.back = d.back[:0]
	d.pos.Offset = d.pos.Offset[:0]
	d.batch = columnar.Batch{Schema: d.schema, Cols: make([]arrow.Array, len(d.nulls)), Pos: &d.pos, Unchanged: d.batch.Unchanged[:0]}
	d.read = connectors.Read{
		Batch: &d.batch, Timestamps: d.read.Timestamps[:0], Record: d.read.Record[:0], Bytes: len(c.data),
		Next: c.Next, Truncated: c.Truncated, TruncatedAt: c.TruncatedAt, Reread: c.Reread,
	}
}

func (d *decoder) appendRow(c *Chunk, row int) error {
	op := c.Rows[row].Op
	if op == Truncate {
		return errTruncated
	}
	for _, w := range d.wanted {
		if d.table && op == Delete && !w.key && !d.keyless {
			w.buffer.AppendNull()
		} else if err := d.appendValue(w, c.columns[w.index], c.Value(row, w.index)); err != nil {
			return &ColumnError{c.columns[w.index].String(), err}
		}
	}
	return nil
}

func (d *decoder) appendValue(w wantedColumn, column Column, v Value) error {
	switch v.Presence {
	case Present:
		if len(v.Text) > maxValue {
			return fmt.Errorf("the value has more than %d MiB", maxValue>>20)
		}
		return column.Append(d.parser, w.buffer, v.Text)
	case Null:
		return AppendNull(w.buffer)
	case TooNew:
		return errTooNew
	case skipped:
		if w.buffer.Type.Nullable {
			w.buffer.AppendNull()
		} else {
			w.buffer.AppendZero()
		}
		return nil
	}
	if v.Presence != Unchanged || !d.table || w.key || d.keyless {
		return d.dialect.Lacking[v.Presence]
	}
	w.buffer.AppendNull()
	d.batch.Unchanged = append(d.batch.Unchanged, columnar.Cell{Row: int32(len(d.kept)), Column: int32(w.index)})
	return nil
}

// rollback drops what a failed row has appended.
func (d *decoder) rollback() {
	n := len(d.kept)
	for _, w := range d.wanted {
		w.buffer.Truncate(n)
	}
	d.batch.Unchanged = d.batch.Unchanged[:len(d.batch.Unchanged)-len(d.batch.Unchanged.Of(int32(n)))]
}

// part returns the column of one of Dialect.Parts.
func (d *decoder) part(c *Chunk, name string, b *columnar.Buffer) arrow.Array {
	b.Reset(b.Type)
	for _, i := range d.kept {
		r := &c.Rows[i]
		switch name {
		case "op":
			b.AppendString(opNames[r.Op])
		case "time":
			b.AppendInt64(r.Time)
		default:
			d.dialect.AppendPlace(b, c, i)
		}
	}
	return b.Array()
}
