package topic

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// tombstoneKeys gives the tombstones of a table their key columns, if other records have those columns in their values.
// It reverses keyEncoder: it turns a record's key into a JSON object, and decodes that.
//
// If the records' keys were those of other columns, a tombstone would delete an unrelated row. A sink's headers name
// the columns. Without them, the first row that has a record key is compared with that key.
type tombstoneKeys struct {
	schema  *columnar.Schema // of the key
	columns []int            // their places in a row
	fields  []string         // their names in a record's value
	quoted  [][]byte         // their names in the JSON object
	decoder codec.Decoder

	writer  sinkwatermark.Contents // what the next three fields were derived from
	named   bool                   // writer has the columns of its keys
	order   []int                  // by element of a record's key: its column in schema
	misfit  error                  // why the writer's keys do not identify the table's rows
	sample  keySample
	object  []byte
	buffers []*columnar.Buffer
	batch   columnar.Batch
}

// keySample is the first row that has a record key.
type keySample struct {
	key     []byte // nil until there is such a row
	row     int    // in its batch
	pending bool   // that batch is not complete yet
	differs error  // set if the key does not give the row's columns
}

// errSampleFirst ends a batch before a tombstone, since only a complete batch shows whether its keySample fits.
var errSampleFirst = errors.New("the first row's key is yet to be compared")

// newTombstoneKeys returns nil unless the row has all columns of the key. zone is that of the source's format.
func newTombstoneKeys(row *columnar.Schema, key []string, zone spec.Value) (*tombstoneKeys, error) {
	format, registered := codec.Lookup("json")
	if !registered || len(key) == 0 || slices.ContainsFunc(key, func(name string) bool { return row.Index(name) < 0 }) {
		return nil, nil
	}
	t := &tombstoneKeys{}
	var columns []columnar.Column
	for _, name := range key {
		at := row.Index(name)
		if slices.Contains(t.columns, at) {
			continue
		}
		c, field := row.Columns[at], name
		if path := c.Path(); path != nil {
			field = strings.Join(path, ".")
		}
		quoted, _ := json.Marshal(name) // a string cannot fail
		t.order = append(t.order, len(columns))
		t.columns, t.fields = append(t.columns, at), append(t.fields, field)
		t.quoted, t.buffers = append(t.quoted, quoted), append(t.buffers, columnar.NewBuffer(c.Type, 0))
		columns = append(columns, columnar.Column{Name: name, Type: c.Type})
	}
	config := spec.Config{Values: map[string]spec.Value{}}
	for _, field := range format.Fields {
		config.Values[field.Name] = spec.Value{}
	}
	config.Values["zone"] = zone
	var err error
	if t.schema, err = columnar.NewSchema(columns...); err == nil {
		t.decoder, err = format.NewDecoder(t.schema, nil, config)
	}
	return t, err
}

// note takes the key of a record that has given a row of the batch. It accepts a nil receiver.
func (t *tombstoneKeys) note(key []byte, row int) {
	if t != nil && t.sample.key == nil && key != nil {
		t.sample = keySample{key: bytes.Clone(key), row: row, pending: true}
	}
}

// awaitsSample reports whether a tombstone must wait for the next batch. It accepts a nil receiver.
func (t *tombstoneKeys) awaitsSample() bool { return t != nil && t.sample.pending }

// decode reads the key of the batch's next tombstone. writer is what the topic's headers have shown so far.
func (t *tombstoneKeys) decode(key []byte, writer sinkwatermark.Contents) error {
	if writer != t.writer {
		t.follow(writer)
	}
	if t.misfit != nil {
		return t.misfit
	}
	err := t.sample.differs
	if err == nil || t.named {
		err = t.decodeKey(key)
	}
	if err != nil {
		return fmt.Errorf("the tombstone deletes nothing, because its key does not give %s: %w; "+
			"set the topic's key_format, or key the table by the record's key, with record: {record_key: key}", strings.Join(t.schema.Names(), ", "), err)
	}
	return nil
}

// decodeKey adds the columns in a record's key to the decoder's batch.
func (t *tombstoneKeys) decodeKey(key []byte) error {
	values, err := t.split(key)
	if err != nil {
		return err
	}
	t.object = append(t.object[:0], '{')
	for i, value := range values {
		t.object = append(t.object, t.quoted[t.order[i]]...)
		t.object = append(t.object, ':')
		t.object = append(t.object, value...)
		t.object = append(t.object, ',')
	}
	t.object[len(t.object)-1] = '}'
	return t.decoder.Decode(t.object)
}

// follow adopts the order of the columns in a writer's keys.
func (t *tombstoneKeys) follow(writer sinkwatermark.Contents) {
	format, key := writer.Key()
	t.writer, t.named = writer, format != ""
	t.misfit = nil
	switch {
	case !t.named:
	case !slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(t.fields))):
		t.misfit = fmt.Errorf("the tombstone deletes nothing, because the table in the topic has another key; write table: {key: [%s]}", strings.Join(key, ", "))
	case format != sinkwatermark.TextKeys:
		t.misfit = fmt.Errorf("the tombstone deletes nothing, because its key is not text; set the topic's key_format: %s", format)
	default:
		for i, field := range key {
			t.order[i] = slices.Index(t.fields, field)
		}
	}
}

var errKeyEncoding = errors.New("it is not in the format that a topic sink writes by default")

// split returns the values in a record's key, as JSON.
func (t *tombstoneKeys) split(key []byte) (values []json.RawMessage, err error) {
	if key == nil {
		return nil, errNoKey
	}
	first := t.schema.Columns[0].Type
	value := key
	switch kind := first.Kind; {
	case len(t.columns) > 1 || first.Nullable && string(key) == "[null]":
		if json.Unmarshal(key, &values) != nil || len(values) != len(t.columns) {
			return nil, errKeyEncoding
		}
		return values, nil
	case kind == columnar.Bytes:
		value, err = json.Marshal(key)
	case kind == columnar.String && !t.writer.IsTable() && t.sample.key == nil && looksEncoded(key):
		err = errKeyEncoding
	case kind == columnar.String || kind == columnar.Date:
		value, err = json.Marshal(string(key))
	case !json.Valid(key):
		err = errKeyEncoding
	}
	return []json.RawMessage{value}, err
}

// looksEncoded reports whether another producer's key is probably JSON or binary, rather than the text of a column. It
// serves until there is a keySample.
func looksEncoded(key []byte) bool {
	return len(key) > 0 && (key[0] < ' ' || key[0] == '{' || key[0] == '"') || !utf8.Valid(key)
}

// complete returns b with the decoded keys in the rows that deleted marks. The result is valid until the next call.
// It accepts a nil receiver.
func (t *tombstoneKeys) complete(b *columnar.Batch, deleted []bool) *columnar.Batch {
	if t == nil {
		return b
	}
	if t.decoder.Rows() > 0 {
		b = t.fill(b, deleted)
	}
	if t.sample.pending {
		t.sample.pending = false
		t.sample.differs = t.compareSample(b)
	}
	return b
}

func (t *tombstoneKeys) fill(b *columnar.Batch, deleted []bool) *columnar.Batch {
	keys := t.decoder.Flush()
	cols := slices.Clone(b.Cols)
	for i, c := range t.columns {
		column, next := t.buffers[i], 0
		column.Reset(column.Type)
		for row := range b.Rows {
			if deleted[row] {
				column.AppendFrom(keys.Cols[i], next)
				next++
			} else {
				column.AppendFrom(b.Cols[c], row)
			}
		}
		cols[c] = column.Array()
	}
	t.batch = *b
	t.batch.Cols = cols
	return &t.batch
}

// compareSample fails unless the key of the keySample gives the columns of its row in b.
func (t *tombstoneKeys) compareSample(b *columnar.Batch) error {
	if err := t.decodeKey(t.sample.key); err != nil {
		return err
	}
	key := t.decoder.Flush()
	for i, c := range t.columns {
		column := t.schema.Columns[i]
		inKey, _ := codec.AppendJSON(nil, column.Type, key.Cols[i], 0)
		inRow, _ := codec.AppendJSON(nil, column.Type, b.Cols[c], t.sample.row)
		if !bytes.Equal(inKey, inRow) {
			return fmt.Errorf("an earlier record's key differs from its %s", column.Name)
		}
	}
	return nil
}
