package codec

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// recordKey is the key of the current record: the primary key, as in {"id": 7}, optionally wrapped
// with its schema. Transformations can reduce it to the bare value, or add a field that the rows lack.
type recordKey struct {
	unwrapper
	raw []byte
	v   []byte // the payload is v[p:]; nil if the record has no key
	p   int

	declared []string       // the table's key; nil if a part of it comes from record metadata
	columns  []*jsonDecoder // one for each of debeziumDecoder.key
}

// set moves to a record's key, and reports whether its schema differs from the previous one's.
func (k *recordKey) set(raw []byte) (changed bool) {
	k.raw, k.v = raw, nil
	if len(raw) == 0 {
		return false
	}
	v, p, changed, err := k.payload(raw)
	if end, _ := jsonscan.SkipValue(v, p); err == nil && end != len(v) && k.forget() {
		v, p, changed, err = k.payload(raw)
	}
	if err == nil && jsonscan.Literal(v, p, "null") != len(v) {
		k.v, k.p = v, p
	}
	return changed
}

// check compares the fields of the key with the declared key. With too few columns, distinct rows
// would overwrite each other; with others, an update would leave its old row. same is false if the
// key names no fields.
func (k *recordKey) check(schema *columnar.Schema) (same bool, err error) {
	if k.declared == nil || k.v == nil || k.v[k.p] != '{' {
		return false, nil
	}
	count, known := 0, true
	valid := k.eachName(func(name []byte) { count, known = count+1, known && slices.Contains(k.declared, alias(name)) })
	if !valid || count == 0 || known && count == len(k.declared) {
		return valid && count > 0, nil
	}
	var names []string
	declare := ""
	k.eachName(func(name []byte) {
		names = append(names, string(name))
		if schema.Index(string(name)) < 0 {
			declare = fmt.Sprintf("add %s to the schema, ", name)
		}
	})
	return false, fmt.Errorf("the table's primary key is %s, not %s; %sset table: {key: [%[1]s]} and re-key it with a table operator if needed",
		strings.Join(names, ", "), strings.Join(k.declared, ", "), declare)
}

// eachName visits the names of the key's fields, and reports whether it is well-formed.
func (k *recordKey) eachName(visit func(name []byte)) bool {
	m := members{v: k.v, p: k.p}
	for m.err == nil && m.next() {
		visit(m.key)
		m.p, m.err = jsonscan.SkipValue(k.v, m.p)
	}
	return m.err == nil
}

// read appends the value of the jth key column as row, or null if the key lacks it.
func (k *recordKey) read(j, row int) error {
	d := k.columns[j]
	f := &d.fields[0]
	d.N = row
	switch {
	case k.v != nil && k.v[k.p] == '{' && k.eachName(func([]byte) {}):
		_, err := d.element(k.v, k.p)
		return err
	case k.v == nil || len(k.columns) > 1:
	default:
		if end, err := d.value(f, k.v, k.p); err == nil && end == len(k.v) {
			return nil
		}
		d.Rollback()
		if f.typ.Kind == columnar.String && utf8.Valid(k.raw) {
			f.col.AppendBytes(k.raw)
			return nil
		}
	}
	f.col.AppendNull()
	return nil
}

// completeKey takes the key columns that the row being read lacks from the record's key. It returns
// those that are still null.
func (d *debeziumDecoder) completeKey() (null []string, err error) {
	row := d.into.N
	for j, i := range d.key {
		c := d.into.Cols[i]
		if c.Len() > row && !c.IsNull(row) {
			continue
		}
		c.Truncate(row)
		if err := d.recordKey.read(j, row); err != nil {
			return nil, fmt.Errorf("the record's key: %w", err)
		}
		if c.IsNull(row) {
			null = append(null, d.schema.Columns[i].Name)
		}
	}
	return null, nil
}

// tombstone decodes a record without a value. After compaction, or by connector configuration, it
// can be all that remains of a delete. A tombstone that identifies no row is skipped.
func (d *debeziumDecoder) tombstone() error {
	null, err := d.completeKey()
	if err != nil {
		return err
	}
	if null == nil {
		d.finish(true)
		return nil
	}
	d.into.Rollback()
	if d.recordKey.v != nil || !d.afterDelete { // a table without a primary key repeats each delete like that
		d.warning = fmt.Sprintf("tombstones are ignored because their keys lack %s", strings.Join(null, ", "))
	}
	return nil
}

// keyMoved reports whether the row being read has a whole key that differs from the previous row's.
func (d *debeziumDecoder) keyMoved() (moved bool) {
	row := d.into.N
	for _, i := range d.key {
		c := d.into.Cols[i]
		if c.IsNull(row) {
			return false
		}
		moved = moved || c.IsNull(row-1) || !sameValues(c, row-1, row)
	}
	return moved
}

// sameValues compares two values of a key column.
func sameValues(c *columnar.Buffer, i, j int) bool {
	switch c.Type.Kind {
	case columnar.Int64, columnar.Timestamp, columnar.Date, columnar.Decimal:
		return c.I64[i] == c.I64[j]
	case columnar.Float64:
		return columnar.OrderedFloat64(c.F64[i]) == columnar.OrderedFloat64(c.F64[j])
	case columnar.Bool:
		return bitutil.BitIsSet(c.Bits, i) == bitutil.BitIsSet(c.Bits, j)
	case columnar.List: // rejected as a key when the table is planned
		return true
	}
	return string(c.Data[c.Off[i]:c.Off[i+1]]) == string(c.Data[c.Off[j]:c.Off[j+1]])
}
