package search

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/framed"
	"github.com/millrace/millrace/log/record"
)

// registryTimeout leaves a search time to show its records undecoded.
const registryTimeout = 2 * time.Second

// Decoded is what the schema registry makes of a key or value.
type Decoded struct {
	SchemaID   int32  `json:"schema_id,omitempty"`
	SchemaType string `json:"schema_type,omitempty"`
	JSON       string `json:"json,omitempty"` // its beginning
	Truncated  bool   `json:"truncated,omitempty"`
	Error      string `json:"error,omitempty"` // in place of the others
}

// Decoder serves one request for a topic's records. A nil Decoder decodes nothing.
type Decoder struct {
	frames *framed.Decoder
	topic  string
}

// NewDecoder returns nil for a nil registry.
func NewDecoder(registry codec.Registry, topic string) *Decoder {
	if registry == nil {
		return nil
	}
	return &Decoder{framed.NewDecoder(registry, registryTimeout), topic}
}

// entry is a record with its key and value as the user sees them.
type entry struct {
	record.Record
	key, value reading
}

// reading is a key or value as JSON if it has a schema, and otherwise as it is.
type reading struct {
	text   []byte
	schema *codec.Schema
	err    error // why it is not JSON, although it seems to name a schema
}

func (d *Decoder) decode(ctx context.Context, r record.Record) entry {
	e := entry{Record: r, key: reading{text: r.Key}, value: reading{text: r.Value}}
	if d != nil {
		keyHeader, valueHeader := framed.Headers(&r)
		e.key, e.value = d.read(ctx, true, r.Key, keyHeader), d.read(ctx, false, r.Value, valueHeader)
		if !codec.Halts(e.key.err) { // a number in binary begins like a frame
			e.key.err = nil
		}
	}
	return e
}

// hasKey reports whether the key is want. The quotes around a decoded string can be left out.
func (e *entry) hasKey(want []byte) bool {
	text := e.key.text
	if e.key.schema != nil && len(text) == len(want)+2 && text[0] == '"' {
		text = text[1 : len(text)-1]
	}
	return bytes.Equal(text, want) || bytes.Equal(e.Key, want)
}

func (d *Decoder) read(ctx context.Context, key bool, data, header []byte) reading {
	json, schema, err := d.frames.AppendJSONOf(ctx, d.topic, key, nil, data, header)
	switch {
	case err == nil:
		return reading{text: json, schema: schema}
	case errors.Is(err, codec.ErrNotFramed):
		err = nil
	}
	return reading{text: data, err: err}
}

// grown returns the bytes that decoding has produced.
func (r reading) grown() int {
	if r.schema == nil {
		return 0
	}
	return len(r.text)
}

// payload returns the beginning of data, and of its reading.
func (r reading) payload(data []byte, limitBytes int) *Payload {
	p := newPayload(data, limitBytes)
	switch {
	case r.err != nil:
		p.Decoded = &Decoded{Error: fmt.Sprintf("%.1000s", r.err)}
	case r.schema != nil:
		n := cutText(r.text, limitBytes)
		p.Decoded = &Decoded{SchemaID: r.schema.ID, SchemaType: r.schema.Type, JSON: string(r.text[:n]), Truncated: n < len(r.text)}
	}
	return p
}
