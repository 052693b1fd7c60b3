// Package framed shows keys and values that name a registered schema as JSON, for people and tools that
// declare no columns.
package framed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/record"
)

// maxSchemas bounds a Decoder's memory. Binary data that begins with a zero byte names any number of IDs.
const maxSchemas = 1024

// Decoder translates the records of any schemas. It is not safe for concurrent use.
//
// It asks the registry once for each ID, and after an outage no more. So it suits one command or request.
type Decoder struct {
	registry codec.Registry
	timeout  time.Duration
	known    map[question]answer
	outage   error
}

// question is a schema's ID in the keys or values of a topic.
type question struct {
	id    codec.SchemaID
	topic string
	key   bool
}

type answer struct {
	schema     *codec.Schema
	translator codec.Translator
	err        error
}

// NewDecoder returns a decoder that waits for the registry at most timeout at a time.
func NewDecoder(registry codec.Registry, timeout time.Duration) *Decoder {
	return &Decoder{registry: registry, timeout: timeout, known: map[question]answer{}}
}

// Forget makes the decoder ask the registry again, even after an outage.
func (d *Decoder) Forget() {
	clear(d.known)
	d.outage = nil
}

// Headers returns the headers that name the schemas of a record's key and value, or nil.
func Headers(r *record.Record) (key, value []byte) {
	for h := r.Headers(); h.Next(); {
		switch string(h.Key) {
		case codec.KeySchemaHeader:
			key = h.Value
		case codec.ValueSchemaHeader:
			value = h.Value
		}
	}
	return key, value
}

// AppendJSON appends a key or value as one line of JSON, and returns its schema. header is from Headers. The
// error is codec.ErrNotFramed if the data is null or names no schema; see also codec.Halts.
//
// It looks for the schema in the registry's default context. Use AppendJSONOf if the topic is known.
func (d *Decoder) AppendJSON(ctx context.Context, dst, data, header []byte) ([]byte, *codec.Schema, error) {
	return d.AppendJSONOf(ctx, "", false, dst, data, header)
}

// AppendJSONOf is AppendJSON for a value of a topic, or with key for a key. The topic's subject selects the registry's context.
func (d *Decoder) AppendJSONOf(ctx context.Context, topic string, key bool, dst, data, header []byte) ([]byte, *codec.Schema, error) {
	id, tail, payload, err := codec.Unframe(data, header)
	if err != nil || data == nil {
		return dst, nil, codec.ErrNotFramed
	}
	q := question{id, topic, key}
	a, ok := d.known[q]
	if !ok {
		if len(d.known) == maxSchemas {
			clear(d.known)
		}
		if topic != "" {
			id.Subject = codec.Env{Topic: topic, Key: key}.Subject()
		}
		a = d.lookUp(ctx, id)
		d.known[q] = a
	}
	if a.err != nil {
		return dst, nil, a.err
	}
	if len(tail) > 0 {
		payload = slices.Concat(tail, payload)
	}
	json, err := a.translator.AppendJSON(dst, payload)
	if err != nil {
		return dst, nil, fmt.Errorf("it does not fit schema %s: %w", id, err)
	}
	return json, a.schema, nil
}

func (d *Decoder) lookUp(ctx context.Context, id codec.SchemaID) (a answer) {
	if d.outage != nil {
		return answer{err: d.outage}
	}
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if a.schema, a.err = d.registry.Schema(ctx, id); a.err == nil {
		a.translator, a.err = Translator(a.schema)
	} else if ctx.Err() != nil || errors.Is(a.err, codec.ErrTransient) {
		d.outage = a.err
	}
	return a
}

// Translator returns a translator of a schema's language.
func Translator(s *codec.Schema) (codec.Translator, error) {
	language, err := codec.LanguageOf(s)
	if err != nil {
		return nil, err
	}
	return language.NewTranslator(s)
}
