package pgsink

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var nulField = spec.Field{Name: "nul", Type: spec.Enum, Values: []string{"error", "remove"}, Default: "error",
	Doc: "what happens to a NUL character in text or JSON, which PostgreSQL cannot hold; in a key or a list it is always an error"}

var errNUL = errors.New("text cannot hold a NUL (outside keys and lists, the sink's option nul: remove leaves it out)")

func removesNULs(c spec.Config) bool { return c.Get(nulField.Name).Text == "remove" }

// removeNULs makes a field of text or JSON leave them out. It is not for keys, where two rows could become one.
func (f *field) removeNULs() {
	switch values := f.Values; values.Type.Kind {
	case columnar.String:
		f.render = textRenderer(func(row int) []byte { return withoutNULs(values.Bytes(row)) }, *f.column)
	case columnar.JSON:
		f.render = textRenderer(func(row int) []byte { return withoutEscapedNULs(values.Bytes(row)) }, *f.column)
	}
}

func withoutNULs(text []byte) []byte {
	if bytes.IndexByte(text, 0) < 0 {
		return text
	}
	return bytes.ReplaceAll(text, []byte{0}, nil)
}

func withoutEscapedNULs(json []byte) []byte {
	nul, backslash := []byte(`\u0000`), []byte(`\\`)
	if !bytes.Contains(json, nul) {
		return json
	}
	parts := bytes.Split(json, backslash) // an escaped backslash begins no escape
	for i, part := range parts {
		parts[i] = bytes.ReplaceAll(part, nul, nil)
	}
	return bytes.Join(parts, backslash)
}
