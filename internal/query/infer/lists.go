package infer

import (
	"encoding/json"

	"github.com/millrace/millrace/operators/columnar"
)

// Lists returns types for the columns that are guessed as json, and whose values are lists of one kind of scalar.
func (s *Source) Lists() (lists []columnar.Column) {
	if !s.Guessed() || s.Format != "json" {
		return nil
	}
	for _, c := range s.Columns {
		if kind := c.elementKind(); kind != columnar.JSON {
			typ, _ := columnar.ParseType("[" + columnar.Type{Kind: kind, Nullable: true}.String() + "]") // valid for any scalar
			lists = append(lists, columnar.Column{Name: c.Name(), Type: typ})
		}
	}
	return lists
}

// elementKind returns the kind of all elements of a column's lists, or else JSON.
func (c *Column) elementKind() columnar.Kind {
	if c.Type.Kind != columnar.JSON {
		return columnar.JSON
	}
	var all Column
	for _, value := range c.Values {
		var elements []json.RawMessage
		if all.Type.Kind == columnar.JSON || json.Unmarshal([]byte(value), &elements) != nil {
			return columnar.JSON
		}
		for _, element := range elements {
			all.addJSON(string(element))
		}
	}
	switch kind := all.Type.Kind; {
	case all.Values == nil, kind == columnar.Float64 && allIntegers(all.Values): // a float would lose digits
		return columnar.JSON
	case kind == columnar.Timestamp:
		return columnar.String
	default:
		return kind
	}
}
