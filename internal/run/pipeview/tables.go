package pipeview

import (
	"encoding/json"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/operators/columnar"
)

// Table describes what a pipeline serves by key.
type Table struct {
	Name    string   `json:"name"`
	Key     []Column `json:"key"`
	Columns []Column `json:"columns"`
	Windows bool     `json:"windows"`
	Unique  bool     `json:"unique"`
	Metrics []string `json:"metrics,omitempty"`
}

// TableRows is the JSON of a key's rows, or of a page of a scan.
type TableRows struct {
	Epoch     uint64            `json:"epoch"`
	Rows      []json.RawMessage `json:"rows"`
	Next      string            `json:"next,omitempty"`
	Truncated bool              `json:"truncated,omitempty"`
}

// Column is one of the columns of a table, a component or an answer.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// ColumnsOf returns a schema's columns. The result is never nil.
func ColumnsOf(s *columnar.Schema) []Column {
	all := make([]Column, len(s.Columns))
	for i, c := range s.Columns {
		all[i] = Column{c.Name, c.Type.String()}
	}
	return all
}

// KeyAsJSON returns a key as the API's parameter key takes it.
func KeyAsJSON(key []engine.KeyValue) string {
	values := make([]any, len(key))
	for i, v := range key {
		if !v.Null {
			values[i] = v.Text
		}
	}
	text, _ := json.Marshal(values) // strings and nulls
	return string(text)
}
