package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const keyFormatOption = "key_format"

// keyFormatField returns the option key_format. Except for the name, its fields are options of the format.
func keyFormatField(doc string) spec.Field {
	return spec.Field{Name: keyFormatOption, Type: spec.Mapping, Scalar: "name", Example: "avro", Doc: doc, Fields: []spec.Field{
		{Name: "name", Type: spec.Enum, Values: []string{"avro", "protobuf", "json_schema", "json", "int32", "int64"}, Required: true,
			Doc: "the format. `json` is an object of the key's columns. `int32` and `int64` hold one int64 column, as Kafka's `IntegerSerializer` and `LongSerializer` write it"},
		{Name: "subject", Type: spec.String, Doc: "the subject in the registry; defaults to the topic's name and `-key`"},
		{Name: "version", Type: spec.Int, Values: []string{"latest"}, Min: "1", Max: "2147483647", Doc: "a version of the subject or `latest`, as in `format`"},
		{Name: "message", Type: spec.String, Doc: "the message, for `protobuf`"},
		{Name: "time_format", Type: spec.Enum, Values: []string{"epoch"}, Doc: "as in `format`"},
		{Name: "zone", Type: spec.Zone, Doc: "the time zone of dates and of times without one; defaults to the pipeline's"},
	}}
}

// keyFormat is a format for the columns in a record's key.
type keyFormat struct {
	format  *codec.Format
	config  spec.Config
	schema  *columnar.Schema // of the key
	columns []int            // their places in a row
}

// planKeyFormat returns nil if the option is not set. Names that the row lacks are left out of the key.
func planKeyFormat(cfg spec.Config, row *columnar.Schema, names []string) (*keyFormat, error) {
	v := cfg.Values[keyFormatOption]
	if !v.Set {
		return nil, nil
	}
	f, fault := lookupKeyFormat(*v.Sub)
	if fault != nil {
		return nil, fault
	}
	if !f.Reads(codec.Messages) || !f.Writes(codec.Messages) || f.NewDecoder == nil {
		return nil, spec.Errorf(v.Pos, "format", "this program's format %s is not one for keys", f.Name)
	}
	k := &keyFormat{format: f, config: spec.Config{Pos: v.Pos, Values: map[string]spec.Value{}}}
	for _, field := range f.Fields {
		k.config.Values[field.Name] = v.Sub.Values[field.Name]
	}
	checked := []string{"subject", "version", "message"}
	if integerKeys[f.Name] != nil {
		checked = append(checked, "time_format", "zone")
	}
	for _, name := range checked {
		if option := v.Sub.Values[name]; option.Set && !k.config.Values[name].Set {
			return nil, spec.Errorf(option.Pos, "unknown-key", "the format %s has no option %s", f.Name, name)
		}
	}
	var columns []columnar.Column
	for _, name := range names {
		if i := row.Index(name); i >= 0 && !slices.Contains(k.columns, i) {
			k.columns, columns = append(k.columns, i), append(columns, row.Columns[i])
		}
	}
	var err error
	k.schema, err = columnar.NewSchema(columns...)
	return k, err
}

func lookupKeyFormat(cfg spec.Config) (*codec.Format, *spec.Error) {
	name := cfg.Get("name").Text
	if f := integerKeys[name]; f != nil {
		return f, nil
	}
	return lookup(connectors.Format{Name: name}, cfg)
}

// forKeys returns the environment of a key's codec.
func forKeys(env codec.Env) codec.Env {
	env.Key = true
	return env
}

// formattedKeys encodes the keys of a sink in a keyFormat.
type formattedKeys struct {
	encoder codec.Encoder
	columns []int
	always  bool           // as in keyEncoder
	view    columnar.Batch // the key's columns
	buf     []byte
}

func (k *keyFormat) newEncoder(always bool) (*formattedKeys, error) {
	e, err := k.format.NewEncoder(k.schema, k.config)
	view := columnar.Batch{Schema: k.schema, Cols: make([]arrow.Array, len(k.columns))}
	return &formattedKeys{encoder: e, columns: k.columns, always: always, view: view}, err
}

func (k *formattedKeys) encode(b *columnar.Batch, row int32) (_ []byte, err error) {
	for i, c := range k.columns {
		k.view.Cols[i] = b.Cols[c]
	}
	if !k.always && len(k.columns) == 1 && k.view.Cols[0].IsNull(int(row)) {
		return nil, nil
	}
	k.view.Rows = b.Rows
	if k.buf, err = k.encoder.Encode(k.buf[:0], &k.view, row); err != nil {
		return nil, fmt.Errorf("the record's key: %w", err)
	}
	return k.buf, nil
}

// keyColumns decodes the key columns of a table from the records' keys, which is all that a tombstone has.
// Another decoder reads the remaining columns from the values.
type keyColumns struct {
	decoder codec.Decoder
	row     *columnar.Schema
	columns []int   // as in keyFormat
	kept    []int32 // the decoded keys whose values were decoded too
	buffers []*columnar.Buffer
	batch   columnar.Batch
}

func (k *keyFormat) newDecoder(row *columnar.Schema) (*keyColumns, error) {
	d, err := k.format.NewDecoder(k.schema, nil, k.config)
	if k.format.Name == "json" && len(k.columns) == 1 {
		d = newBareJSONKey(d, k.schema.Columns[0])
	}
	keys := &keyColumns{decoder: d, row: row, columns: k.columns, kept: []int32{}}
	for _, c := range k.schema.Columns {
		keys.buffers = append(keys.buffers, columnar.NewBuffer(c.Type, 0))
	}
	return keys, err
}

// rest returns the columns of a row that are not in its key.
func (k *keyFormat) rest(row *columnar.Schema) (*columnar.Schema, error) {
	return columnar.NewSchema(slices.DeleteFunc(slices.Clone(row.Columns), func(c columnar.Column) bool { return k.schema.Index(c.Name) >= 0 })...)
}

var errNoKey = errors.New("the record has no key")

// decode reads a key. It counts only if keep follows.
func (k *keyColumns) decode(ctx context.Context, m *codec.Message) (err error) {
	if m.Key == nil {
		return errNoKey
	}
	if d, ok := k.decoder.(codec.MessageDecoder); ok {
		err = d.DecodeMessage(ctx, m)
	} else {
		err = k.decoder.Decode(m.Key)
	}
	if err != nil {
		return fmt.Errorf("the record's key: %w", err)
	}
	return nil
}

func (k *keyColumns) keep() { k.kept = append(k.kept, int32(k.decoder.Rows()-1)) }

// join returns whole rows, given the other columns. They are valid until the next decode.
func (k *keyColumns) join(values *columnar.Batch) *columnar.Batch {
	keys, rest := k.decoder.Flush(), values.Cols
	cols := make([]arrow.Array, len(k.row.Columns))
	for i, c := range k.columns {
		cols[c] = keys.Cols[i]
		if len(k.kept) < keys.Rows {
			b := k.buffers[i]
			b.Reset(b.Type)
			b.Gather(keys.Cols[i], k.kept)
			cols[c] = b.Array()
		}
	}
	for c := range cols {
		if cols[c] == nil {
			cols[c], rest = rest[0], rest[1:]
		}
	}
	k.kept, k.batch = k.kept[:0], columnar.Batch{Schema: k.row, Cols: cols, Rows: values.Rows}
	return &k.batch
}
