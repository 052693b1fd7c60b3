// Package jsontree parses a JSON document into a tree whose memory is reused, for the formats that encode JSON by a schema.
//
//	doc, err := jsontree.Parse(text)
//	if err != nil { … }
//	defer doc.Release()
//	id := doc.Root.Member("id")
//
// It accepts what encoding/json accepts, reads it alike and has the same errors. Numbers keep their digits.
package jsontree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

// ErrTrailing is the error of a document that continues after its value.
var ErrTrailing = errors.New("not JSON: text follows its end")

// Kind is one of JSON's types.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

// Value is a node of a tree. The zero value is null.
type Value struct {
	Kind Kind
	Name string // of an object's member
	Text string // a string's contents, a number as it is written, "true" or "false"
	// Items are an array's elements, or an object's members sorted by name. Of members with one name, the last is kept.
	Items []*Value
}

// Member returns a member of an object. It returns nil if there is none, or if v is no object.
func (v *Value) Member(name string) *Value {
	if v.Kind != Object {
		return nil
	}
	if i, found := slices.BinarySearchFunc(v.Items, name, func(m *Value, name string) int { return strings.Compare(m.Name, name) }); found {
		return v.Items[i]
	}
	return nil
}

// Any returns v as a json.Decoder with UseNumber does. It is for messages.
func (v *Value) Any() any {
	switch v.Kind {
	case Bool:
		return v.Text == "true"
	case Number:
		return json.Number(v.Text)
	case String:
		return v.Text
	case Array:
		elements := make([]any, len(v.Items))
		for i, e := range v.Items {
			elements[i] = e.Any()
		}
		return elements
	case Object:
		members := map[string]any{}
		for _, m := range v.Items {
			members[m.Name] = m.Any()
		}
		return members
	}
	return nil
}

// Document holds a tree. Its values and their strings are valid until Release, and while the parsed text is unchanged.
type Document struct {
	Root *Value

	// The tree points into these, and also into the arrays that they have outgrown.
	values    []Value
	items     []*Value
	unescaped []byte

	open []*Value // the items so far of the arrays and objects that are being parsed
}

var documents = sync.Pool{New: func() any { return new(Document) }}

// Parse returns the tree of a document. Each byte that is not UTF-8 becomes U+FFFD.
func Parse(text []byte) (*Document, error) {
	start := jsonscan.SkipSpace(text, 0)
	if end := jsonscan.ValidEnd(text, start); end == 0 || jsonscan.SkipSpace(text, end) < len(text) {
		if err := check(text); err != nil {
			return nil, err
		}
		text = []byte(string(bytes.Runes(text)))
	}
	d := documents.Get().(*Document)
	d.Root, _ = d.value(text, start)
	return d, nil
}

// Release lets a later Parse reuse the memory of d.
func (d *Document) Release() {
	d.values = d.values[:0]
	d.items = d.items[:0]
	d.unescaped = d.unescaped[:0]
	documents.Put(d)
}

// check returns the error of a document that jsonscan refuses. There is none for invalid UTF-8 or for deeper nesting.
func check(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(new(json.RawMessage)); err != nil {
		return fmt.Errorf("not JSON: %w", err)
	}
	if jsonscan.SkipSpace(text, int(d.InputOffset())) < len(text) {
		return ErrTrailing
	}
	return nil
}

// value parses the valid value at p, and returns the index after it.
func (d *Document) value(text []byte, p int) (_ *Value, end int) {
	d.values = append(d.values, Value{})
	v := &d.values[len(d.values)-1]
	switch text[p] {
	case 'n':
		return v, p + len("null")
	case 't':
		v.Kind, v.Text = Bool, "true"
	case 'f':
		v.Kind, v.Text = Bool, "false"
	case '"':
		v.Kind = String
		v.Text, end = d.string(text, p)
		return v, end
	case '[':
		v.Kind = Array
		return v, d.collection(v, text, p)
	case '{':
		v.Kind = Object
		return v, d.collection(v, text, p)
	default:
		_, end = scalar.Scan(text, p)
		v.Kind, v.Text = Number, alias(text[p:end])
	}
	return v, p + len(v.Text)
}

// string parses the string whose quote is at p.
func (d *Document) string(text []byte, p int) (_ string, end int) {
	if quote, plain := jsonscan.PlainString(text, p+1); plain {
		return alias(text[p+1 : quote]), quote + 1
	}
	start := len(d.unescaped)
	d.unescaped, end, _ = jsonscan.Unescape(d.unescaped, text, p+1) // the text is valid
	return alias(d.unescaped[start:]), end
}

// collection parses the items of the array or object whose bracket is at p.
func (d *Document) collection(v *Value, text []byte, p int) (end int) {
	first := len(d.open)
	for p = jsonscan.SkipSpace(text, p+1); text[p] != ']' && text[p] != '}'; {
		var name string
		if v.Kind == Object {
			name, p = d.string(text, p)
			p = jsonscan.SkipSpace(text, jsonscan.SkipSpace(text, p)+1)
		}
		item, end := d.value(text, p)
		item.Name = name
		d.open = append(d.open, item)
		if p = jsonscan.SkipSpace(text, end); text[p] == ',' {
			p = jsonscan.SkipSpace(text, p+1)
		}
	}
	items := d.open[first:]
	if v.Kind == Object {
		items = lastOfEachName(items)
	}
	d.items = append(d.items, items...)
	v.Items = slices.Clip(d.items[len(d.items)-len(items):])
	d.open = d.open[:first]
	return p + 1
}

// lastOfEachName sorts members in place, and removes those that a later one replaces.
func lastOfEachName(members []*Value) []*Value {
	slices.SortStableFunc(members, func(a, b *Value) int { return strings.Compare(a.Name, b.Name) })
	kept := members[:0]
	for i, m := range members {
		if i+1 == len(members) || members[i+1].Name != m.Name {
			kept = append(kept, m)
		}
	}
	return kept
}

func alias(text []byte) string { return unsafe.String(unsafe.SliceData(text), len(text)) }
