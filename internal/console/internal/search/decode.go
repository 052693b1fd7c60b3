package search

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/schemas/framed"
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

// Value returns a record's value: as JSON if it has a schema, and otherwise as it is.
func (d *Decoder) Value(ctx context.Context, r *record.Record) []byte {
	return d.decode(ctx, *r).value.text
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

// keyText returns the key as a person would type it: a decoded string has neither quotes nor escapes.
func (e *entry) keyText() []byte {
	var s string
	if e.key.schema != nil && bytes.HasPrefix(e.key.text, []byte(`"`)) && json.Unmarshal(e.key.text, &s) == nil {
		return []byte(s)
	}
	return e.key.text
}

// hasKey reports whether the key is want in any form that a page shows. fromHex is parseHex(want).
func (e *entry) hasKey(want, fromHex []byte) bool {
	return bytes.Equal(e.Key, want) || bytes.Equal(e.key.text, want) || bytes.Equal(e.keyText(), want) ||
		bytes.Equal(e.Key, fromHex) && showsAsHex(e.Key, len(e.Key))
}

// parseHex ignores spaces, and returns nil unless the rest is hex.
func parseHex(text []byte) []byte {
	b, err := hex.AppendDecode(nil, bytes.Join(bytes.Fields(text), nil))
	if err != nil {
		return nil
	}
	return b
}

func (d *Decoder) read(ctx context.Context, key bool, data, header []byte) reading {
	text, schema, err := d.frames.AppendJSONOf(ctx, d.topic, key, nil, data, header)
	switch {
	case err == nil:
		return reading{text: text, schema: schema}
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
