package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/operators/columnar"
)

const draft7 = "http://json-schema.org/draft-07/schema#"

// node is the part of a schema's text that Derive writes.
type node struct {
	Draft      string     `json:"$schema,omitempty"`
	Title      string     `json:"title,omitempty"`
	Type       any        `json:"type,omitempty"` // a name, or a list of them
	Format     string     `json:"format,omitempty"`
	Encoding   string     `json:"contentEncoding,omitempty"`
	Items      *node      `json:"items,omitempty"`
	Properties properties `json:"properties,omitempty"`
	Required   []string   `json:"required,omitempty"`
	Additional any        `json:"additionalProperties,omitempty"`
}

// properties keep their order.
type properties []property

type property struct {
	name   string
	schema json.RawMessage
}

func (ps properties) MarshalJSON() ([]byte, error) {
	out := []byte{'{'}
	for i, p := range ps {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(appendName(out, p.name), p.schema...)
	}
	return append(out, '}'), nil
}

// earlierNode is what Derive reads of the version before.
type earlierNode struct {
	Title      string
	Type       any
	Items      json.RawMessage
	Properties map[string]json.RawMessage
	Required   []string
	Additional json.RawMessage `json:"additionalProperties"`
}

// earlierOf returns nil if there is no text. What it cannot read counts as absent; the registry judges the outcome.
func earlierOf(text json.RawMessage) *earlierNode {
	if text == nil {
		return nil
	}
	n := new(earlierNode)
	_ = json.Unmarshal(text, n)
	return n
}

// Derive implements registered.Writer. Objects are closed, because a registry lets nobody add a property
// to an open one. To stay backward compatible, the schema accepts all that the latest version does:
//
//  1. The property of a dropped column stays, but is not required.
//  2. A property is required only if it has been from its object's first version on.
//  3. A property that could be null still can.
func (w *writer) Derive(name string, earlier []*codec.Schema) (string, error) {
	var before *earlierNode
	if len(earlier) > 0 {
		before = earlierOf(json.RawMessage(earlier[len(earlier)-1].Text))
	}
	root := derive(w.schema, rows.Object(w.schema), false, before)
	root.Draft, root.Title = draft7, name
	if before != nil && before.Title != "" {
		root.Title = before.Title
	}
	text, err := json.Marshal(root)
	return string(text), err
}

// derive returns the schema of e. before is nil if e is new.
func derive(schema *columnar.Schema, e columnar.Entry, nullable bool, before *earlierNode) *node {
	var n *node
	if e.Column < 0 {
		n = deriveObject(schema, e.Entries, before)
	} else {
		n = deriveColumn(schema.Columns[e.Column].Type, before)
	}
	if before != nil {
		names, _ := before.Type.([]any)
		nullable = nullable || slices.Contains(names, "null")
	}
	if nullable && n.Type != nil {
		n.Type = []any{n.Type, "null"}
	}
	return n
}

func deriveColumn(t columnar.Type, before *earlierNode) *node {
	n := &node{Type: typesIn(written, t).String()}
	switch t.Kind {
	case columnar.JSON:
		n.Type = nil
	case columnar.Timestamp:
		n.Format = "date-time"
	case columnar.Date:
		n.Format = "date"
	case columnar.Bytes:
		n.Encoding = "base64"
	case columnar.Decimal: // not multipleOf, which validators that compute with floats get wrong
		n.Title = decimalTitle(t.Scale)
	case columnar.List:
		before = cmp.Or(before, &earlierNode{})
		if t.Map != nil {
			n.Additional = deriveElement(t.Map, before.Additional)
		} else {
			n.Items = deriveElement(t.Elem, before.Items)
		}
	}
	return n
}

func deriveElement(elem *columnar.Schema, before json.RawMessage) *node {
	return derive(elem, rows.Element(elem), elem.Plain() && elem.Columns[0].Type.Nullable, earlierOf(before))
}

func decimalTitle(scale uint8) string { return fmt.Sprintf("decimal(%d)", scale) }

func deriveObject(schema *columnar.Schema, entries []columnar.Entry, before *earlierNode) *node {
	n := &node{Type: "object", Additional: false}
	var dropped map[string]json.RawMessage
	if before != nil {
		dropped = maps.Clone(before.Properties)
	}
	for _, e := range entries {
		nullable := rows.Nullable(schema, e)
		text, _ := json.Marshal(derive(schema, e, nullable, earlierOf(dropped[e.Name]))) // all its parts are valid
		n.Properties = append(n.Properties, property{e.Name, text})
		if !nullable && (before == nil || slices.Contains(before.Required, e.Name)) {
			n.Required = append(n.Required, e.Name)
		}
		delete(dropped, e.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		n.Properties = append(n.Properties, property{name, dropped[name]})
	}
	return n
}
