package tablerows

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// List holds any number of rows in the order in which they were added, and is then read as a source. Rows keep their
// event times and positions, if the first batch has them.
type List struct {
	schema  *columnar.Schema
	rows    *statestore.Bag // a row's number (8), its metadata, its values
	len     uint64
	isTable bool

	hasEventTimes, hasPositions bool
	origins                     []columnar.Origin // each stored row has an index into origins

	encoder Encoder
	entry   []byte
}

// NewList returns an empty list that keeps its rows in an empty bag, which the caller closes. The rows of a table are read as inserts.
func NewList(schema *columnar.Schema, isTable bool, rows *statestore.Bag) *List {
	return &List{schema: schema, isTable: isTable, rows: rows}
}

// Add appends the rows of a batch.
func (l *List) Add(b *columnar.Batch) error {
	if l.len == 0 {
		l.hasEventTimes, l.hasPositions = b.EventTime != nil, b.Pos != nil
	}
	l.encoder.Rows(withNulls(b, l.schema))
	origins := b.Pos.Origins()
	for i := range b.Selected() {
		l.entry = binary.BigEndian.AppendUint64(l.entry[:0], l.len)
		if l.hasEventTimes {
			l.entry = binary.AppendVarint(binary.AppendVarint(l.entry, timeAt(b.EventTime, i)), timeAt(b.Before, i))
		}
		if l.hasPositions {
			l.entry = binary.AppendVarint(binary.AppendVarint(l.entry, l.indexOf(origins.At(i))), offsetAt(b.Pos, i))
		}
		l.entry = append(l.entry, l.encoder.Key(i)...)
		if err := l.rows.Add(l.entry, 1); err != nil {
			return err
		}
		l.len++
	}
	return nil
}

func timeAt(times []int64, row int32) int64 {
	if times == nil {
		return columnar.MinTime
	}
	return times[row]
}

func offsetAt(p *columnar.Positions, row int32) int64 {
	if p == nil {
		return 0
	}
	return p.Offset[row]
}

// indexOf returns the index of an origin in l.origins, and adds the origin if it is new. A linear search suffices,
// since there are no more origins than splits.
func (l *List) indexOf(o columnar.Origin) int64 {
	for i, known := range l.origins {
		if known == o {
			return int64(i)
		}
	}
	l.origins = append(l.origins, o)
	return int64(len(l.origins) - 1)
}

// Splits implements connectors.Source.
func (*List) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "state"}}, nil
}

// Open implements connectors.Source. A position is the number of the next row, in 8 bytes.
func (l *List) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &reader{list: l}
	if len(pos) > 0 {
		r.next = binary.BigEndian.Uint64(pos)
	}
	return r, nil
}

// Close implements connectors.Source. The rows stay.
func (*List) Close() error { return nil }

type reader struct {
	list *List
	next uint64
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (*connectors.Read, error) {
	l := r.list
	b := &columnar.Batch{Schema: l.schema}
	if l.hasPositions {
		b.Pos = &columnar.Positions{}
	}
	var cols []*columnar.Buffer
	for _, c := range l.schema.Columns {
		cols = append(cols, columnar.NewBuffer(c.Type, 0))
	}
	var failed error
	err := l.rows.Each(binary.BigEndian.AppendUint64(nil, r.next), func(entry []byte) bool {
		failed = columnar.DecodeKey(l.decodeMetadata(entry[8:], b), cols)
		b.Rows++
		return failed == nil && b.Rows < BatchRows
	})
	if err = cmp.Or(failed, err); err != nil || b.Rows == 0 {
		return nil, cmp.Or(err, io.EOF)
	}
	for _, c := range cols {
		b.Cols = append(b.Cols, c.Array())
	}
	if l.isTable {
		b.Back = make([]bool, b.Rows)
	}
	r.next += uint64(b.Rows)
	return &connectors.Read{Batch: b, Next: binary.BigEndian.AppendUint64(nil, r.next)}, nil
}

// decodeMetadata appends a row's metadata to b, and returns its values.
func (l *List) decodeMetadata(rest []byte, b *columnar.Batch) []byte {
	next := func() int64 {
		v, size := binary.Varint(rest)
		rest = rest[size:]
		return v
	}
	if l.hasEventTimes {
		b.EventTime = append(b.EventTime, next())
		b.Before = append(b.Before, next())
	}
	if l.hasPositions {
		b.Pos.From = append(b.Pos.From, l.origins[next()])
		b.Pos.Offset = append(b.Pos.Offset, next())
	}
	return rest
}

// Committed implements connectors.Reader.
func (*reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (*reader) Close() error { return nil }
