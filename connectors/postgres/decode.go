package postgres

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

var recordParts = []connectors.Part{
	{Name: "op", Type: columnar.Type{Kind: columnar.String}, Doc: "what happened to the row: `snapshot`, `insert`, `update` or `delete`"},
	{Name: "time", Type: columnar.Type{Kind: columnar.Timestamp}, Doc: "when the change was committed, or the snapshot taken, by the server's clock"},
	{Name: "lsn", Type: columnar.Type{Kind: columnar.Int64}, Doc: "the position of the commit or snapshot in the WAL; the rows of a transaction share it"},
}

var (
	errTruncated = errors.New("the table was truncated, and the server does not send the rows that it had")
	errUnchanged = errors.New("the server did not send the value, which is large and has not changed; set REPLICA IDENTITY FULL for the table")
	errUnsent    = errors.New("the server did not log the deleted value; for later deletes, set REPLICA IDENTITY FULL for the table and each of its partitions")
	errTooNew    = errors.New("the change is older than the column")
)

// decoder turns chunks into columns. It reuses its memory.
type decoder struct {
	schema  *columnar.Schema
	table   bool
	parser  parser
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

func newDecoder(c *config, want, parts []string) (*decoder, error) {
	d := &decoder{schema: c.schema, table: c.mode == asTable, parser: newParser(c.zone), parts: parts,
		nulls: make([]*columnar.Constant, len(c.schema.Columns))}
	for i, column := range c.schema.Columns {
		if key := slices.Contains(c.key, columnName(column)); key || want == nil || slices.Contains(want, column.Name) {
			d.wanted = append(d.wanted, wantedColumn{i, key, columnar.NewBuffer(column.Type, 0)})
		} else {
			d.nulls[i] = columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull)
		}
	}
	for _, name := range parts {
		i := slices.IndexFunc(recordParts, func(p connectors.Part) bool { return p.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("a change has no part %q", name)
		}
		d.records = append(d.records, columnar.NewBuffer(recordParts[i].Type, 0))
	}
	return d, nil
}

// decode returns a chunk's rows, valid until the next call.
func (d *decoder) decode(c *chunk) *connectors.Read {
	if c.empty() && d.idle { // most members of a changefeed, most of the time
		d.read = connectors.Read{Batch: &d.batch, Timestamps: d.read.Timestamps, Record: d.read.Record, Next: c.next}
		return &d.read
	}
	d.reset(c)
	d.idle = c.empty()
	for i, r := range c.rows {
		if err := d.appendRow(c, i); err != nil {
			d.rollback()
			d.read.Errors = append(d.read.Errors, connectors.DecodeError{Offset: r.offset, Raw: c.appendJSON(nil, i), Err: err})
			continue
		}
		d.kept, d.pos.Offset = append(d.kept, i), append(d.pos.Offset, r.offset)
		d.back, d.read.Timestamps = append(d.back, r.op == opDelete), append(d.read.Timestamps, r.timestamp)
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

func (d *decoder) reset(c *chunk) {
	for _, w := range d.wanted {
		w.buffer.Reset(w.buffer.Type)
	}
	d.kept, d.back, d.pos.Offset = d.kept[:0], d.back[:0], d.pos.Offset[:0]
	d.batch = columnar.Batch{Schema: d.schema, Cols: make([]arrow.Array, len(d.nulls)), Pos: &d.pos, Unchanged: d.batch.Unchanged[:0]}
	d.read = connectors.Read{
		Batch: &d.batch, Timestamps: d.read.Timestamps[:0], Record: d.read.Record[:0], Bytes: len(c.data),
		Next: c.next, Truncated: c.truncated, TruncatedAt: c.truncatedAt,
	}
}

func (d *decoder) appendRow(c *chunk, row int) error {
	op := c.rows[row].op
	if op == opTruncate {
		return errTruncated
	}
	for _, w := range d.wanted {
		if d.table && op == opDelete && !w.key {
			w.buffer.AppendNull()
		} else if err := d.appendValue(w, &c.columns[w.index], c.value(row, w.index)); err != nil {
			return fmt.Errorf("column %s: %w", c.columns[w.index].Name, err)
		}
	}
	return nil
}

func (d *decoder) appendValue(w wantedColumn, f *field, v value) error {
	switch v.presence {
	case present:
		return d.parser.append(w.buffer, f, v.text)
	case null:
		return appendNull(w.buffer)
	case unsent:
		return errUnsent
	case tooNew:
		return errTooNew
	}
	if !d.table || w.key {
		return errUnchanged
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

// part returns the column of one of recordParts.
func (d *decoder) part(c *chunk, name string, b *columnar.Buffer) arrow.Array {
	b.Reset(b.Type)
	for _, i := range d.kept {
		switch r := &c.rows[i]; name {
		case "op":
			b.AppendString(opNames[r.op])
		case "time":
			b.AppendInt64(r.time)
		case "lsn":
			b.AppendInt64(int64(r.commit))
		}
	}
	return b.Array()
}
