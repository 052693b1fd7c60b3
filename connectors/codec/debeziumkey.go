package codec

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/columnar"
)

// A Debezium record's key is the primary key: {"id": 7}, optionally wrapped with its schema.
// Transformations can reduce it to the bare value.

// tombstone decodes a record without a value. After compaction, or by connector configuration, it
// can be all that remains of a delete. A tombstone that identifies no row is skipped.
func (d *debeziumDecoder) tombstone(key []byte) error {
	if d.readKey(key) {
		return d.finish(true)
	}
	d.into.rollback()
	d.warning = fmt.Sprintf("tombstones are ignored because their keys lack %s", strings.Join(d.names(), ", "))
	return nil
}

// readKey appends a record key's values and reports whether it covers every key column.
func (d *debeziumDecoder) readKey(key []byte) bool {
	if len(key) == 0 {
		return false
	}
	v, p := key, skipSpace(key, 0)
	if w, err := unwrap(key); err == nil && w.payload > 0 {
		v, p = key[:w.end], w.payload
	}
	if p < len(v) && v[p] == '{' {
		end, err := d.read(d.recordKey, v, p)
		return err == nil && onlySpace(v, end) == nil && d.hasKey()
	}
	if len(d.key) != 1 || len(d.recordKey.fields) != 1 {
		return false
	}
	d.recordKey.rows = d.into.rows
	if end, err := d.recordKey.value(0, v, p); err == nil && end == len(v) {
		return d.hasKey()
	}
	d.into.rollback()
	f := &d.recordKey.fields[0]
	if f.typ.Kind != columnar.String || !utf8.Valid(key) {
		return false
	}
	f.col.AppendBytes(key)
	return true
}

// checkKey compares the first object-valued record key with the declared key. With too few columns,
// distinct rows would overwrite each other; with others, an update would leave its old row.
func (d *debeziumDecoder) checkKey(key []byte) error {
	if d.uncheckedKey == nil || len(key) == 0 {
		return nil
	}
	p := skipSpace(key, 0)
	w, err := unwrap(key)
	if err == nil && w.payload > 0 {
		p = w.payload
	}
	m := members{v: key, p: p}
	var names []string
	for err == nil && p < len(key) && key[p] == '{' && m.next() {
		if !bytes.HasPrefix(m.key, []byte("__")) { // added by a transformation that merges tables
			names = append(names, string(m.key))
		}
		m.p, err = skipValue(key, m.p)
	}
	declared := slices.Sorted(slices.Values(d.uncheckedKey))
	if slices.Sort(names); err == nil && m.err == nil && len(names) > 0 && !slices.Equal(names, declared) {
		return fmt.Errorf("the table's primary key is %s, not %s; set table: {key: [%[1]s]} and re-key it with a table operator",
			strings.Join(names, ", "), strings.Join(d.uncheckedKey, ", "))
	}
	d.uncheckedKey = nil
	return nil
}
