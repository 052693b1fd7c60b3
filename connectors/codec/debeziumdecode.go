package codec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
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
// only scanned, and a jsonDecoder reads the row inside, whose layout is stable.
//
//  1. Each sub-decoder appends to a subset of the same columns. Unfilled columns are null.
//  2. A deleted row has only its key and the event's metadata, because the rest depends on
//     the database's configuration.
//  3. Key columns that the value lacks come from the record's key.
//  4. A record is one row, or none, or two if an update changes the key.
type debeziumDecoder struct {
	Framer                     // of files that hold a feed
	schema    *columnar.Schema // as declared
	into      columns          // those of the schema, then deletedMark
	retracted []bool           // by row: it is deleted
	unchanged columnar.Cells   // the values that updates left out
	key       []int            // columns of the table's key
	dates     []string         // see datesField

	row            *jsonDecoder // an event's row
	event          *jsonDecoder // an event's metadata; nil if unused
	beforeKey      *jsonDecoder // the key of an event's previous row
	flat           *jsonDecoder // a flattened row
	flatDeletedKey *jsonDecoder // the key and metadata of a flattened delete

	value       unwrapper
	recordKey   recordKey
	keyIsKnown  bool // the record's key is the declared one, so no update changes it
	afterDelete bool // the previous row was deleted
	warning     string
}

// deletedMark is the field that marks a flattened row as deleted.
const deletedMark = "__deleted"

// buildDebeziumDecoder returns a decoder whose sub-decoders have the options of like.
func buildDebeziumDecoder(schema *columnar.Schema, want, key, dates []string, like *jsonDecoder) (*debeziumDecoder, error) {
	mark := columnar.Column{Name: deletedMark, Type: columnar.Type{Kind: columnar.Bool, Nullable: true}}
	whole, err := columnar.NewSchema(append(slices.Clone(schema.Columns), mark)...)
	if err != nil {
		return nil, err
	}
	if want != nil {
		want = slices.Concat(want, key, []string{deletedMark})
	}
	d := &debeziumDecoder{Framer: nullLines{like}, schema: schema, into: *newColumns(whole, want), dates: dates}
	isKey, isEvent := make([]bool, len(whole.Columns)), make([]bool, len(whole.Columns))
	for i, c := range schema.Columns {
		isKey[i] = slices.Contains(key, c.Name)
		isEvent[i] = !isKey[i] && eventPath(c.Name) != nil
		if isKey[i] {
			d.key = append(d.key, i)
		}
	}
	if len(d.key) == len(key) {
		d.recordKey.declared = key
	}
	// part returns a decoder of some columns. The key's can be null until completeKey has run.
	part := func(takes func(i int) bool, change func(*columnar.Column)) *jsonDecoder {
		c := columns{}
		var taken []columnar.Column
		for i, column := range whole.Columns {
			if d.into.Cols[i] != nil && takes(i) {
				column.Type.Nullable = column.Type.Nullable || isKey[i]
				change(&column)
				taken, c.Cols = append(taken, column), append(c.Cols, d.into.Cols[i])
			}
		}
		if err == nil {
			c.Schema, err = columnar.NewSchema(taken...)
		}
		if err != nil {
			return nil
		}
		sub := like.over(c)
		for _, e := range whole.Entries() {
			sub.alsoDeclared = append(sub.alsoDeclared, e.Name)
		}
		for i := range sub.fields {
			sub.fields[i].inKey = slices.Contains(key, sub.fields[i].name)
		}
		return sub
	}
	same := func(*columnar.Column) {}
	d.row = part(func(i int) bool { return i < len(schema.Columns) && !isEvent[i] }, same)
	d.event = part(func(i int) bool { return isEvent[i] }, func(c *columnar.Column) { *c = columnar.Member(c.Type, eventPath(c.Name)...) })
	d.beforeKey = part(func(i int) bool { return isKey[i] }, same)
	d.flat = part(func(int) bool { return true }, same)
	d.flatDeletedKey = part(func(i int) bool { return isKey[i] || isEvent[i] }, nullable)
	for _, column := range d.key {
		d.recordKey.columns = append(d.recordKey.columns, part(func(i int) bool { return i == column }, same))
	}
	if err != nil {
		return nil, err
	}
	if len(d.event.fields) == 0 {
		d.event = nil
	}
	d.flat.fields[len(d.flat.fields)-1].extra = true
	d.row.omits, d.flat.omits = true, true
	d.learn()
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
	rows := d.into.N
	if d.recordKey.set(key) {
		d.learn()
	}
	var keyErr error
	d.keyIsKnown, keyErr = d.recordKey.check(d.schema)
	err := d.change(value)
	if err != nil && d.value.forget() {
		d.truncate(rows)
		err = d.change(value)
	}
	if keyErr != nil && (err != nil || d.into.N > rows) && err != errDocument && err != errRegistry {
		err = keyErr
	}
	if err != nil {
		d.truncate(rows)
	}
	return err
}

func (d *debeziumDecoder) begin() {
	if d.into.Flushed() {
		d.retracted, d.unchanged = d.retracted[:0], d.unchanged[:0]
	}
	d.into.Begin()
}

// truncate drops all but the first rows.
func (d *debeziumDecoder) truncate(rows int) {
	d.into.N, d.retracted = rows, d.retracted[:rows]
	d.into.Rollback()
	for len(d.unchanged) > 0 && int(d.unchanged[len(d.unchanged)-1].Row) >= rows {
		d.unchanged = d.unchanged[:len(d.unchanged)-1]
	}
}

// read decodes the object at p with part and returns the index after it.
func (d *debeziumDecoder) read(part *jsonDecoder, v []byte, p int) (int, error) {
	part.N, part.omitted = d.into.N, part.omitted[:0]
	return part.element(v, p)
}

var (
	errTruncated = errors.New("the table was emptied in the database (op t), which cannot be ordered among the row changes; " +
		"start again from a new snapshot, or leave it out in the connector with skipped.operations: t")
	errNoRow    = errors.New("the event has no row after the change (after)")
	errDocument = errors.New("the event holds a document as text, as the connector for MongoDB writes it; " +
		"flatten it with the transformation ExtractNewDocumentState")
	errRegistry = errors.New("the value begins with the id of a schema in a registry, as Avro and Protobuf do; " +
		"for Avro write format: {debezium: {encoding: avro}}, or set the connector's key.converter and value.converter to org.apache.kafka.connect.json.JsonConverter")
)

// change decodes a record value.
func (d *debeziumDecoder) change(value []byte) error {
	if value == nil {
		return d.tombstone()
	}
	v, p, changed, err := d.value.payload(value)
	if changed {
		d.learn()
	}
	switch {
	case err != nil:
		return err
	case jsonscan.Literal(v, p, "null") == len(v):
		return d.tombstone()
	case value[0] == 0:
		return errRegistry
	case v[p] != '{':
		return at(p, fmt.Errorf("not a JSON object but %s", quoted(v[p:])))
	}
	e, err := d.scanEvent(v, p)
	switch {
	case err != nil:
		return err
	case e.op != "":
		return d.applyEvent(e, v, p)
	}
	d.into.Rollback()
	return d.readRow(v, p)
}

// envelope is what scanEvent found.
type envelope struct {
	op       string // "" if the object is no event
	before   int    // the index of that row, or 0
	after    bool   // that row has been appended
	document bool   // after is text
}

// scanEvent locates the parts of a change event and decodes its new row. A table can have columns
// named as those parts, but their values are no objects.
func (d *debeziumDecoder) scanEvent(v []byte, p int) (e envelope, err error) {
	var hasObject, hasNull, hasColumn bool
	m := members{v: v, p: p}
	for first := true; m.next(); first = false {
		from, isObject := m.p, v[m.p] == '{'
		switch name := alias(m.key); name {
		case "before", "after", "source":
			hasObject, hasNull = hasObject || isObject, hasNull || v[from] == 'n' && name != "source"
			e.document = e.document || name == "after" && v[from] == '"'
			if isObject && name == "before" {
				e.before = from
			} else if isObject && name == "after" && !e.after {
				e.after = true
				if m.p, err = d.read(d.row, v, from); err != nil {
					return e, err
				}
				continue
			}
		case "op", "ts_ms", "ts_us", "ts_ns", "transaction":
		default:
			if first || name == deletedMark {
				return envelope{}, nil
			}
			hasColumn = hasColumn || d.schema.Index(name) >= 0
		}
		if m.p, err = jsonscan.SkipValue(v, from); err != nil {
			return e, at(m.p, err)
		}
		if string(m.key) == "op" {
			e.op = opOfEvent(v[from:m.p])
		}
	}
	if m.err != nil {
		return e, m.err
	}
	if !hasObject && (!hasNull || hasColumn) {
		e.op = ""
	}
	return e, onlySpace(v, m.p)
}

// applyEvent ends the rows of the change event at p.
func (d *debeziumDecoder) applyEvent(e envelope, v []byte, p int) error {
	switch {
	case e.op == "t":
		return errTruncated
	case e.op == "?":
		return errors.New("op is not c, u, d or r: the event is not a row change")
	case e.op == "d":
		d.into.Rollback()
		if e.before > 0 {
			if _, err := d.read(d.beforeKey, v, e.before); err != nil {
				return err
			}
		}
		return cmp.Or(d.readMetadata(v, p), d.finishDelete())
	case e.document:
		return errDocument
	case !e.after:
		return errNoRow
	}
	if err := cmp.Or(d.readMetadata(v, p), d.finishRow(d.row)); err != nil || e.before == 0 || e.op != "u" || d.keyIsKnown {
		return err
	}
	// A change of the primary key arrives as a delete and an insert, but a table need not have one.
	if _, err := d.read(d.beforeKey, v, e.before); err != nil || !d.keyMoved() {
		d.into.Rollback()
		return err
	}
	return cmp.Or(d.readMetadata(v, p), d.finishDelete())
}

func (d *debeziumDecoder) readMetadata(v []byte, p int) (err error) {
	if d.event != nil {
		_, err = d.read(d.event, v, p)
	}
	return err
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
func (d *debeziumDecoder) readRow(v []byte, p int) error {
	end, err := d.read(d.flat, v, p)
	if err == nil {
		err = onlySpace(v, end)
	}
	if err == nil && !bitutil.BitIsSet(d.into.Cols[len(d.into.Cols)-1].Bits, d.into.N) {
		return d.finishRow(d.flat)
	}
	if err != nil && !hasDeletedMark(v, p) {
		return err
	}
	d.into.Rollback()
	if _, err := d.read(d.flatDeletedKey, v, p); err != nil {
		return err
	}
	return d.finishDelete()
}

// hasDeletedMark reports whether an undecodable row is marked as deleted. Such a row can lack
// everything but its key.
func hasDeletedMark(v []byte, p int) bool {
	m := members{v: v, p: p}
	for m.next() {
		end, err := jsonscan.SkipValue(v, m.p)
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

// finishRow ends an inserted or updated row, which part has read.
func (d *debeziumDecoder) finishRow(part *jsonDecoder) error {
	null, err := d.completeKey()
	if err != nil {
		return err
	}
	for _, name := range null {
		if t := d.schema.Columns[d.schema.Index(name)].Type; !t.Nullable {
			f := part.fields[slices.IndexFunc(part.fields, func(f jsonField) bool { return f.name == name })]
			return fmt.Errorf("field %s of the table's key is null or missing; %s", name, cmp.Or(part.hint(&f), "the key has to be the primary key of the database's table"))
		}
	}
	if len(part.omitted) > 0 {
		for i, c := range d.into.Cols[:len(d.schema.Columns)] {
			if slices.Contains(part.omitted, c) && !slices.Contains(d.key, i) {
				d.unchanged = append(d.unchanged, columnar.Cell{Row: int32(d.into.N), Column: int32(i)})
			}
		}
	}
	d.finish(false)
	return nil
}

// finishDelete ends a deleted row.
func (d *debeziumDecoder) finishDelete() error {
	null, err := d.completeKey()
	if err == nil && null != nil {
		err = fmt.Errorf("the row's delete has no %s; the table's key has to be the primary key of the database's table", strings.Join(null, ", "))
	}
	if err == nil {
		d.finish(true)
	}
	return err
}

// finish ends a row.
func (d *debeziumDecoder) finish(deleted bool) {
	for _, c := range d.into.Cols {
		if c != nil && c.Len() == d.into.N {
			c.AppendNull()
		}
	}
	d.retracted, d.afterDelete = append(d.retracted, deleted), deleted
	d.into.N++
}

// Rows implements Decoder.
func (d *debeziumDecoder) Rows() int { return d.into.Rows() }

// Flush implements Decoder.
func (d *debeziumDecoder) Flush() *columnar.Batch {
	d.begin()
	b := d.into.Flush()
	b.Schema = d.schema
	b.Cols = b.Cols[:len(d.schema.Columns)]
	b.Back = d.retracted
	b.Unchanged = d.unchanged
	return b
}

// Warning implements Warner.
func (d *debeziumDecoder) Warning() string {
	return cmp.Or(d.row.digitsWarning(), d.flat.digitsWarning(), d.warning, d.row.Warning(), d.flat.Warning())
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
