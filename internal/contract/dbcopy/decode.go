package dbcopy

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// maxDecodedTables bounds the definitions that a Decoder remembers, since each migration adds one.
const maxDecodedTables = 1 << 14

var errFormat = errors.New("not an event of a database's copy, or one of a later release")

// Decoder turns rows of Schema into events. The zero value is ready.
//
// An event's Table can be kept, and is mostly the same pointer for the same definition. Its Rows are valid until the
// next event, and have no Sel.
type Decoder struct {
	tables map[string]*decodedTable // by their JSON

	pieces int // in body
	body   []byte

	batch   columnar.Batch
	back    []bool
	columns []*columnar.Buffer
}

type decodedTable struct {
	Table
	schema *columnar.Schema
}

// Read yields the events whose last piece is at the offsets [from, to) of a delivery's outbox, each with its At.
// It reads earlier offsets for the beginning of the first. If they were trimmed, that event is a Suspend.
func (d *Decoder) Read(ctx context.Context, delivery connectors.Delivery, from, to int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		first := true
		for b, err := range delivery.Read(ctx, from, to) {
			if err == nil && first {
				first = false
				err = d.resume(ctx, delivery, b)
			}
			if err != nil {
				yield(Event{}, err)
				return
			}
			for event, err := range d.Events(b.Batch) {
				event.At.Offset = b.Offset
				if !yield(event, err) || err != nil {
					return
				}
			}
		}
	}
}

// resume collects the pieces that precede a record. Each fills a record of its own, and one epoch has written them all.
func (d *Decoder) resume(ctx context.Context, delivery connectors.Delivery, first connectors.OutboxBatch) error {
	d.pieces = 0
	p, err := parsePiece(first.Batch, 0)
	if err != nil || p.before == 0 {
		return err
	}
	for b, err := range delivery.Read(ctx, max(0, first.Offset-int64(p.before)), first.Offset) {
		if errors.Is(err, connectors.ErrOutOfRange) {
			return nil
		}
		if err == nil {
			p, err = parsePiece(b.Batch, int32(b.Rows-1))
		}
		if err != nil {
			return err
		}
		d.collect(p)
	}
	return nil
}

// Events yields the events that end in a batch of Schema, which follows that of the last call.
func (d *Decoder) Events(b *columnar.Batch) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for row := range b.Selected() {
			p, err := parsePiece(b, row)
			if err != nil {
				yield(Event{}, err)
				return
			}
			if p.after > 0 {
				d.collect(p)
				continue
			}
			event, err := d.finish(p)
			event.At.Row = row
			if !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// CountRows returns the rows of a batch as users count them: for one of Schema, those within its events.
func CountRows(b *columnar.Batch) (rows int64) {
	if b.Schema != Schema {
		return int64(b.Len())
	}
	for row := range b.Selected() {
		if p, err := parsePiece(b, row); err == nil && p.before == 0 {
			in := input{rest: p.body}
			in.sized() // the event
			rows += int64(in.number(math.MaxInt32))
		}
	}
	return rows
}

type piece struct {
	before, after int
	table, body   []byte
}

func parsePiece(b *columnar.Batch, row int32) (piece, error) {
	in := input{rest: b.Cols[0].(*array.Binary).Value(int(row))}
	if version := in.number(math.MaxInt8); version != formatVersion {
		return piece{}, fmt.Errorf("%w: version %d", errFormat, version)
	}
	p := piece{before: in.number(math.MaxInt32), after: in.number(math.MaxInt32), table: in.sized()}
	p.body = in.rest
	return p, in.err
}

// collect adds a piece to the body, and reports whether that has all before it.
func (d *Decoder) collect(p piece) bool {
	if p.before == 0 || p.before != d.pieces {
		d.pieces, d.body = 0, nil
	}
	if p.before != d.pieces {
		return false
	}
	d.pieces++
	d.body = append(d.body, p.body...)
	return true
}

// finish returns the event that a piece ends.
func (d *Decoder) finish(p piece) (Event, error) {
	table, err := d.table(p.table)
	if err != nil {
		return Event{}, err
	}
	event, in := Event{Table: &table.Table}, input{rest: p.body}
	if p.before > 0 {
		if !d.collect(p) {
			return Event{Kind: Suspend, Table: event.Table, Reason: "the outbox no longer has the beginning of a large row", Fix: "name the table in --rebuild-state"}, nil
		}
		in.rest = d.body
	}
	d.pieces, d.body = 0, nil
	if json.Unmarshal(in.sized(), &event) != nil || event.Kind == 0 {
		return Event{}, errFormat
	}
	if rows := in.number(8 * len(in.rest)); rows > 0 { // a value takes a bit or more
		event.Rows = d.rows(&in, table.schema, rows)
	}
	if in.err != nil || len(in.rest) > 0 {
		return Event{}, errFormat
	}
	return event, nil
}

func (d *Decoder) table(text []byte) (t *decodedTable, err error) {
	if t = d.tables[string(text)]; t != nil {
		return t, nil
	}
	t = &decodedTable{}
	if err = json.Unmarshal(text, &t.Table); err == nil {
		t.schema, err = t.RowSchema()
	}
	if err != nil || slices.ContainsFunc(t.Key, func(i int) bool { return i < 0 || i >= len(t.Columns) }) {
		return nil, errFormat
	}
	if d.tables == nil || len(d.tables) >= maxDecodedTables {
		d.tables = map[string]*decodedTable{}
	}
	d.tables[string(text)] = t
	return t, nil
}

func (d *Decoder) rows(in *input, schema *columnar.Schema, rows int) *columnar.Batch {
	b := &d.batch
	*b = columnar.Batch{Schema: schema, Rows: rows, Cols: b.Cols[:0], Unchanged: b.Unchanged[:0]}
	if deletes := in.number(rows); deletes > 0 {
		d.back = append(d.back[:0], make([]bool, rows)...)
		b.Back = d.back
		for range deletes {
			b.Back[in.number(rows-1)] = true
		}
	}
	for range in.number(len(in.rest)) {
		b.Unchanged = append(b.Unchanged, columnar.Cell{Row: int32(in.number(rows - 1)), Column: int32(in.number(len(schema.Columns) - 1))})
	}
	for i := 0; i < len(schema.Columns) && in.err == nil; i++ {
		t := schema.Columns[i].Type
		if i == len(d.columns) {
			d.columns = append(d.columns, columnar.NewBuffer(t, 0))
		}
		d.columns[i].Reset(t)
		if in.rest, in.err = d.columns[i].Decode(in.rest, rows); in.err == nil {
			b.Cols = append(b.Cols, d.columns[i].Array())
		}
	}
	return b
}

// input reads fields. After an error it returns zeros.
type input struct {
	rest []byte
	err  error
}

func (in *input) number(limit int) int {
	n, width := binary.Uvarint(in.rest)
	if width <= 0 || limit < 0 || n > uint64(limit) {
		in.rest, in.err = nil, errFormat
		return 0
	}
	in.rest = in.rest[width:]
	return int(n)
}

func (in *input) sized() (data []byte) {
	n := in.number(math.MaxInt32)
	if n > len(in.rest) {
		in.rest, in.err = nil, errFormat
		return nil
	}
	data, in.rest = in.rest[:n], in.rest[n:]
	return data
}
