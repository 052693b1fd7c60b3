package codec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// debeziumDecoder reads a table's changes, either as Debezium events or as rows flattened by
// ExtractNewRecordState.
//
//	{"before": {…}, "after": {"id": 7, …}, "source": {…}, "op": "u", "ts_ms": 1767225600000}
//	{"id": 7, …, "__deleted": "false"}
//	{"schema": {…}, "payload": …}        either of them with its schema
//
// One jsonDecoder for the whole value would see a different layout for each op. So the envelope is
// only scanned, and a jsonDecoder reads the row inside, whose layout is stable. The schema, which
// is most of the value, is just compared with the previous one.
//
//  1. Each sub-decoder appends to a subset of the same columns. Unfilled columns are null.
//  2. A deleted row has only its key and the event's metadata, because the rest depends on
//     the database's configuration.
//  3. If a delete does not identify its row, the record key does.
type debeziumDecoder struct {
	Framer                     // of files that hold a feed
	schema    *columnar.Schema // as declared
	into      columns          // those of the schema, then deletedMark
	retracted []bool           // by row: it is deleted
	key       []int            // columns of the table's key
	texts     []int            // columns that can hold the unavailable placeholder

	row            *jsonDecoder // an event's row
	event          *jsonDecoder // an event's metadata; nil if unused
	deletedKey     *jsonDecoder // the key of an event's deleted row
	flat           *jsonDecoder // a flattened row
	flatDeletedKey *jsonDecoder // the key and metadata of a flattened delete
	recordKey      *jsonDecoder // the key of a record

	head         []byte   // the previous value's text before its payload, including the schema
	learned      bool     // the decoders follow an embedded schema
	uncheckedKey []string // the declared key, until a record key has confirmed it
	warning      string
}

// deletedMark is the field that marks a flattened row as deleted.
const deletedMark = "__deleted"

// buildDebeziumDecoder returns a decoder whose sub-decoders have the options of like.
func buildDebeziumDecoder(schema *columnar.Schema, want, key []string, like *jsonDecoder) (*debeziumDecoder, error) {
	mark := columnar.Column{Name: deletedMark, Type: columnar.Type{Kind: columnar.Bool, Nullable: true}}
	whole, err := columnar.NewSchema(append(slices.Clone(schema.Columns), mark)...)
	if err != nil {
		return nil, err
	}
	if want != nil {
		want = append(slices.Clone(want), deletedMark)
	}
	d := &debeziumDecoder{Framer: nullLines{like}, schema: schema, into: *newColumns(whole, want), uncheckedKey: key}
	isKey, isEvent := make([]bool, len(whole.Columns)), make([]bool, len(whole.Columns))
	for i, c := range schema.Columns {
		isKey[i] = slices.Contains(key, c.Name)
		isEvent[i] = !isKey[i] && eventPath(c.Name) != nil
		if isKey[i] {
			d.key = append(d.key, i)
		}
		if k := c.Type.Kind; d.into.cols[i] != nil && (k == columnar.String || k == columnar.Bytes || k == columnar.JSON) {
			d.texts = append(d.texts, i)
		}
	}
	if len(d.key) < len(key) {
		d.uncheckedKey = nil // the other key columns come from record metadata
	}
	last := len(schema.Columns)
	for _, part := range []struct {
		decoder **jsonDecoder
		takes   func(i int) bool
		change  func(*columnar.Column)
	}{
		{&d.row, func(i int) bool { return i != last && !isEvent[i] }, nil},
		{&d.event, func(i int) bool { return isEvent[i] }, func(c *columnar.Column) { *c = columnar.Member(c.Type, eventPath(c.Name)...) }},
		{&d.deletedKey, func(i int) bool { return isKey[i] }, nullable},
		{&d.flat, func(int) bool { return true }, nil},
		{&d.flatDeletedKey, func(i int) bool { return isKey[i] || isEvent[i] }, nullable},
		{&d.recordKey, func(i int) bool { return isKey[i] }, nullable},
	} {
		c := columns{}
		var taken []columnar.Column
		for i, column := range whole.Columns {
			if d.into.cols[i] != nil && part.takes(i) {
				if part.change != nil {
					part.change(&column)
				}
				taken, c.cols = append(taken, column), append(c.cols, d.into.cols[i])
			}
		}
		if c.schema, err = columnar.NewSchema(taken...); err != nil {
			return nil, err
		}
		*part.decoder = like.over(c)
	}
	if len(d.event.fields) == 0 {
		d.event = nil
	}
	d.flat.fields[len(d.flat.fields)-1].extra = true
	return d, nil
}

func nullable(c *columnar.Column) { c.Type.Nullable = true }

// eventPath returns the path in an event of a metadata column as ExtractNewRecordState names it
// (__op, __source_ts_ms, __lsn), or nil for other columns.
func eventPath(name string) []string {
	name, ok := strings.CutPrefix(name, "__")
	if !ok || name == "" {
		return nil
	}
	switch name {
	case "op", "ts_ms", "ts_us", "ts_ns":
		return []string{name}
	}
	for _, object := range []string{"source", "transaction"} {
		if member, ok := strings.CutPrefix(name, object+"_"); ok {
			return []string{object, member}
		}
	}
	return []string{"source", name}
}

// Decode implements Decoder.
func (d *debeziumDecoder) Decode(value []byte) error { return d.DecodeRecord(nil, value) }

// DecodeRecord implements ChangeDecoder.
func (d *debeziumDecoder) DecodeRecord(key, value []byte) error {
	d.begin()
	if value == nil {
		return d.tombstone(key)
	}
	err := d.checkKey(key)
	if err == nil {
		err = d.change(key, value)
	}
	if err != nil && len(d.head) > 0 { // the cached prefix may have matched by accident
		d.into.rollback()
		d.head = d.head[:0]
		err = d.change(key, value)
	}
	if err != nil {
		d.into.rollback()
	}
	return err
}

func (d *debeziumDecoder) begin() {
	if d.into.flushed {
		d.retracted = d.retracted[:0]
	}
	d.into.begin()
}

// read decodes the object at p with part and returns the index after it.
func (d *debeziumDecoder) read(part *jsonDecoder, v []byte, p int) (int, error) {
	part.rows = d.into.rows
	return part.element(v, p)
}

// change decodes a record value.
func (d *debeziumDecoder) change(key, value []byte) error {
	v, p, err := d.payload(value)
	switch {
	case err != nil:
		return err
	case literal(v, p, "null") == len(v):
		return d.tombstone(key)
	case v[p] != '{':
		return at(p, fmt.Errorf("not a JSON object but %s", quoted(v[p:])))
	}
	known, err := d.readEvent(key, v, p)
	if known || err != nil {
		return err
	}
	d.into.rollback()
	return d.readRow(key, v, p)
}

var (
	errTruncated = errors.New("the table was emptied in the database (op t), which cannot be ordered among the row changes; " +
		"start again from a new snapshot, or leave it out in the connector with skipped.operations: t")
	errNoRow = errors.New("the event has no row after the change (after)")
)

// readEvent decodes a change event. known is false if the object is not one.
func (d *debeziumDecoder) readEvent(key, v []byte, p int) (known bool, err error) {
	isEvent, before, after, op := false, -1, false, ""
	m := members{v: v, p: p}
	for first := true; m.next(); first = false {
		from := m.p
		switch string(m.key) {
		case "before":
			isEvent = true
			if v[from] == '{' {
				before = from
			}
		case "after":
			isEvent = true
			if v[from] == '{' && !after {
				after = true
				if m.p, err = d.read(d.row, v, from); err != nil {
					return true, err
				}
				continue
			}
		case "source":
			isEvent = true
		case "op", "ts_ms", "ts_us", "ts_ns", "transaction":
		default:
			if first {
				return false, nil
			}
		}
		if m.p, err = skipValue(v, from); err != nil {
			return true, at(m.p, err)
		}
		if string(m.key) == "op" {
			op = opOfEvent(v[from:m.p])
		}
	}
	if m.err == nil {
		m.err = onlySpace(v, m.p)
	}
	switch {
	case m.err != nil:
		return true, m.err
	case op == "" || !isEvent:
		return false, nil
	case op == "t":
		return true, errTruncated
	case op == "d":
		d.into.rollback()
		err = d.remove(d.deletedKey, key, v, before)
	case op == "?":
		return true, errors.New("op is not c, u, d or r: the event is not a row change")
	case !after:
		return true, errNoRow
	}
	if err == nil && d.event != nil {
		_, err = d.read(d.event, v, p)
	}
	if err == nil {
		err = d.finish(op == "d")
	}
	return true, err
}

// opOfEvent returns an event's op, or "?" if it is invalid.
func opOfEvent(value []byte) string {
	for _, op := range [...]string{"c", "u", "d", "r", "t"} {
		if len(value) == 3 && value[0] == '"' && value[1] == op[0] {
			return op
		}
	}
	return "?"
}

// readRow decodes a flattened row.
func (d *debeziumDecoder) readRow(key, v []byte, p int) error {
	end, err := d.read(d.flat, v, p)
	if err == nil {
		err = onlySpace(v, end)
	}
	if err == nil && !bitutil.BitIsSet(d.into.cols[len(d.into.cols)-1].Bits, d.into.rows) {
		return d.finish(false)
	}
	if err != nil && !hasDeletedMark(v, p) {
		return err
	}
	d.into.rollback()
	if err := d.remove(d.flatDeletedKey, key, v, p); err != nil {
		return err
	}
	return d.finish(true)
}

// hasDeletedMark reports whether an undecodable row is marked as deleted. Such a row can lack
// everything but its key.
func hasDeletedMark(v []byte, p int) bool {
	m := members{v: v, p: p}
	for m.next() {
		end, err := skipValue(v, m.p)
		if err != nil {
			return false
		}
		if string(m.key) == deletedMark {
			deleted, _ := scalar.Bool(bytes.Trim(v[m.p:end], `"`))
			return deleted
		}
		m.p = end
	}
	return false
}

// remove appends a deleted row's key, from the object at p (-1 for none) or else the record key.
func (d *debeziumDecoder) remove(deletedKey *jsonDecoder, key, v []byte, p int) error {
	if p >= 0 {
		if _, err := d.read(deletedKey, v, p); err != nil {
			return err
		}
		if d.hasKey() {
			return nil
		}
		d.into.rollback()
	}
	if !d.readKey(key) {
		return fmt.Errorf("the row's delete has no %s; the table's key has to be the primary key of the database's table", strings.Join(d.names(), ", "))
	}
	return nil
}

func (d *debeziumDecoder) names() []string {
	var names []string
	for _, i := range d.key {
		names = append(names, d.schema.Columns[i].Name)
	}
	return names
}

// hasKey reports whether the row being read has a value in each column of the key.
func (d *debeziumDecoder) hasKey() bool {
	for _, i := range d.key {
		if c := d.into.cols[i]; c != nil && (c.Len() == d.into.rows || c.IsNull(d.into.rows)) {
			return false
		}
	}
	return true
}

// finish ends a row.
func (d *debeziumDecoder) finish(deleted bool) error {
	for _, c := range d.into.cols {
		if c != nil && c.Len() == d.into.rows {
			c.AppendNull()
		}
	}
	for _, i := range d.texts {
		if isUnavailable(d.into.cols[i]) {
			return fmt.Errorf("field %s: %w", d.schema.Columns[i].Name, errUnavailable)
		}
	}
	d.retracted = append(d.retracted, deleted)
	d.into.rows++
	return nil
}

// Rows implements Decoder.
func (d *debeziumDecoder) Rows() int { return d.into.Rows() }

// Flush implements Decoder.
func (d *debeziumDecoder) Flush() *columnar.Batch {
	d.begin()
	b := d.into.Flush()
	b.Schema, b.Cols, b.Back = d.schema, b.Cols[:len(d.schema.Columns)], d.retracted
	return b
}

// Warning implements Warner.
func (d *debeziumDecoder) Warning() string {
	return cmp.Or(d.warning, d.row.Warning(), d.flat.Warning())
}

// nullLines skips "null" lines, which Kafka's console consumer prints for tombstones.
type nullLines struct{ Framer }

// Next implements Framer.
func (f nullLines) Next(text []byte, maxRow int, whole bool) (row []byte, n int) {
	row, n = f.Framer.Next(text, maxRow, whole)
	if string(row) == "null" {
		return nil, n
	}
	return row, n
}
