package flat

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// keysPerBatch is the size of the batches that Keys emits.
const keysPerBatch = 4096

// KeySchema returns the columns of a table's key, in its order. It returns nil if the sink gets no table, or if
// Keys cannot read the key back.
func (t *Table) KeySchema(in connectors.SinkInput) *columnar.Schema {
	if !in.Table || len(in.Key) == 0 || len(in.Key) != len(t.Key) {
		return nil
	}
	var columns []columnar.Column
	for _, name := range in.Key {
		i := in.Schema.Index(name.Text)
		if i < 0 || in.Schema.Columns[i].Type.Nested() && in.Schema.Columns[i].Type.Kind != columnar.JSON {
			return nil
		}
		columns = append(columns, in.Schema.Columns[i])
	}
	schema, _ := columnar.NewSchema(columns...) // the key has no duplicate
	return schema
}

// KeyText is how a database prints a column of a key. A timestamp is a number of microseconds, and a date is as in 2026-01-31.
type KeyText struct {
	Hex  bool           // in hexadecimal, with or without a leading \x
	Zone *time.Location // if set, a timestamp is what its clocks show
}

// Keys turns the keys that a target lists into the batches of connectors.OutboxPlan.Keys.
type Keys struct {
	schema  *columnar.Schema
	texts   []KeyText
	clocks  []calendar.Clock
	buffers []*columnar.Buffer
	rows    int
	scratch []byte
	emit    func(*columnar.Batch) error
}

// NewKeys takes a KeySchema, and a KeyText for each of its columns.
func NewKeys(schema *columnar.Schema, texts []KeyText, emit func(*columnar.Batch) error) *Keys {
	k := &Keys{schema: schema, texts: texts, emit: emit}
	for i, c := range schema.Columns {
		k.buffers, k.clocks = append(k.buffers, columnar.NewBuffer(c.Type, 0)), append(k.clocks, calendar.NewClock(texts[i].Zone))
	}
	return k
}

// Add takes a key's values, with nil for null. It leaves out a key that the pipeline's types cannot hold: the sink
// has not written that row.
func (k *Keys) Add(values [][]byte) error {
	for i, text := range values {
		if !k.append(i, text) {
			k.truncate()
			return nil
		}
	}
	if k.rows++; k.rows < keysPerBatch {
		return nil
	}
	return k.Flush()
}

// Flush emits the keys that are left.
func (k *Keys) Flush() error {
	if k.rows == 0 {
		return nil
	}
	batch := &columnar.Batch{Schema: k.schema, Rows: k.rows, Cols: make([]arrow.Array, len(k.buffers))}
	for i, b := range k.buffers {
		batch.Cols[i] = b.Array()
	}
	defer k.truncate()
	k.rows = 0
	return k.emit(batch)
}

func (k *Keys) truncate() {
	for _, b := range k.buffers {
		b.Truncate(k.rows)
	}
}

// append reports whether the value fits its column.
func (k *Keys) append(column int, text []byte) bool {
	b := k.buffers[column]
	if text == nil {
		b.AppendNull()
		return b.Type.Nullable
	}
	if k.texts[column].Hex {
		var err error
		if k.scratch, err = hex.AppendDecode(k.scratch[:0], bytes.TrimPrefix(text, []byte(`\x`))); err != nil {
			return false
		}
		text = k.scratch
	}
	switch b.Type.Kind {
	case columnar.Int64, columnar.Decimal, columnar.Timestamp:
		number, end := scalar.Scan(text, 0)
		units, err := number.Scaled(int(b.Type.Scale), false)
		if k.texts[column].Zone != nil {
			units = k.clocks[column].Instant(units)
		}
		b.AppendInt64(units)
		return err == nil && end > 0 && end == len(text)
	case columnar.Date:
		date, err := scalar.ParseDate(text)
		b.AppendInt64(date)
		return err == nil && len(text) == len(time.DateOnly) // not infinity
	case columnar.Float64:
		value, err := strconv.ParseFloat(string(text), 64)
		b.AppendFloat64(value)
		return err == nil
	case columnar.Bool:
		value, err := strconv.ParseBool(string(text))
		b.AppendBool(value)
		return err == nil
	}
	b.AppendBytes(text)
	return true
}
