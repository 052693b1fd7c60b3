package codec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var encodingField = spec.Field{Name: "encoding", Type: spec.Enum, Values: []string{"json", "avro"}, Default: "json",
	Doc: "the connector's converter: `avro` reads a topic whose schemas are in the [registry](../guide/schemas.md)"}

// convertedFeed reads a feed whose schemas are in a registry. It converts each key and value to what the
// connector would have written in JSON, so both encodings follow the same rules.
type convertedFeed struct {
	ChangeDecoder
	keys, values Converter
}

var _ MessageDecoder = (*convertedFeed)(nil)

// newAvroFeed finds Avro by its Language, which a program's own format named avro does not replace.
func newAvroFeed(json ChangeDecoder, schema *columnar.Schema, key []string, pos spec.Pos) (ChangeDecoder, error) {
	l, err := LanguageOf(&Schema{Type: "AVRO"})
	if err != nil || l.NewConverter == nil {
		return nil, spec.Errorf(pos, "format", "this program cannot read Avro: it does not import connectors/codec/avro")
	}
	// The others can come from an event's metadata, or from the record's key.
	inRow, err := columnar.NewSchema(slices.DeleteFunc(slices.Clone(schema.Columns), func(c columnar.Column) bool {
		return eventPath(c.Name) != nil || slices.Contains(key, c.Name)
	})...)
	if err != nil {
		return nil, err
	}
	keys, keyErr := l.NewConverter("debezium", &columnar.Schema{})
	values, err := l.NewConverter("debezium", inRow)
	return &convertedFeed{ChangeDecoder: json, keys: keys, values: values}, errors.Join(keyErr, err)
}

// Open implements Opener.
func (f *convertedFeed) Open(ctx context.Context, env Env) error { return f.prepare(ctx, env, Open) }

// Check implements Opener.
func (f *convertedFeed) Check(ctx context.Context, env Env) error { return f.prepare(ctx, env, Check) }

func (f *convertedFeed) prepare(ctx context.Context, env Env, do func(context.Context, any, Env) error) error {
	if err := do(ctx, f.values, env); err != nil {
		return err
	}
	env.Key = true
	return do(ctx, f.keys, env)
}

// DecodeMessage implements MessageDecoder. Keys have a converter of their own, which may write JSON or text.
func (f *convertedFeed) DecodeMessage(ctx context.Context, m *Message) (err error) {
	key, value := m.Key, m.Value
	if _, _, _, err := Unframe(key, m.KeySchema); key != nil && err == nil {
		if key, err = f.keys.Convert(ctx, m); err != nil {
			return fmt.Errorf("the record's key: %w", err)
		}
	}
	if value != nil {
		if _, _, _, err := Unframe(value, m.ValueSchema); err != nil {
			return fmt.Errorf("%w; leave encoding out if the connector writes JSON", err)
		}
		if value, err = f.values.Convert(ctx, m); err != nil {
			return err
		}
	}
	return f.ChangeDecoder.DecodeRecord(key, value)
}

// DecodeRecord implements ChangeDecoder.
func (f *convertedFeed) DecodeRecord(key, value []byte) error {
	return f.DecodeMessage(context.Background(), &Message{Key: key, Value: value})
}

// Decode implements Decoder.
func (f *convertedFeed) Decode(value []byte) error { return f.DecodeRecord(nil, value) }

// Warning implements Warner.
func (f *convertedFeed) Warning() string {
	if w, ok := f.values.(Warner); ok {
		return cmp.Or(w.Warning(), Warning(f.ChangeDecoder))
	}
	return Warning(f.ChangeDecoder)
}
