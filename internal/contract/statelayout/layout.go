// Package statelayout defines the value that tells what an operator's state means: its keys, windows, calls and
// stored columns.
//
// A layout is stored beside the state, and hashed into each epoch's record, as [Layout.Encode] writes it. After an
// edit, the operators and the engine compare the stored layout with the present one, field by field. [Layout.String]
// is only for people: nothing stores, hashes or parses it.
//
// So the JSON names and the constants' values in this package are a stored format. A new field must be left out
// when it is zero, so that the existing layouts keep their encoding.
//
// Types and expressions are written as in a pipeline file.
package statelayout

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
)

// Kind tells which operator keeps the state. It is empty for an operator that only names its Layout.Format.
type Kind string

// The kinds of layouts.
const (
	Aggregate    Kind = "aggregate"
	Over         Kind = "over"
	Dedup        Kind = "dedup"
	Top          Kind = "top"
	Match        Kind = "match"
	Table        Kind = "table"
	NumberedRows Kind = "numbered_rows" // a table with row_id
	ClockFilter  Kind = "clock_filter"  // a filter that calls now()
	Changes      Kind = "changes"
	Gather       Kind = "gather"
	Keyed        Kind = "keyed"   // a program's typed operator
	PerRow       Kind = "per_row" // a program's operators.PerRow

	IntervalJoin Kind = "interval_join"
	StreamsJoin  Kind = "streams_join" // a regular inner join of two streams
	TablesJoin   Kind = "tables_join"  // any other regular join

	// In the joins of a stream with a table, the stream is the first of the Inputs, on whichever side the file has it.
	LatestJoin  Kind = "latest_join"
	AsOfJoin    Kind = "as_of_join"
	IndexedJoin Kind = "indexed_join" // `on` is not the table's key
)

// Layout describes an operator's state. Each kind sets only the fields on which the meaning of its state depends, so
// that the other settings can be edited freely.
type Layout struct {
	Kind Kind `json:"kind,omitzero"`
	// Format is the name that a program gives to the format of its operator's state. For Keyed it lists the fields of the Go type.
	Format string `json:"format,omitzero"`
	Verb   string `json:"verb,omitzero"` // of Keyed and PerRow

	Inputs []Input `json:"inputs,omitempty"`
	Window Window  `json:"window,omitzero"`
	Calls  []Call  `json:"calls,omitempty"`
	Order  []Order `json:"order,omitempty"`
	Limit  int     `json:"limit,omitzero"` // the rows of a Top
	Ties   bool    `json:"ties,omitzero"`

	Keep   string       `json:"keep,omitzero"`    // a join's setting of that name
	Where  Expression   `json:"where,omitzero"`   // a join's condition, or the terms of a ClockFilter without now()
	Bounds []ClockBound `json:"bounds,omitempty"` // the other terms of a ClockFilter
	Steps  []Step       `json:"steps,omitempty"`  // of a Match

	Lookup   bool `json:"lookup,omitzero"`    // the join takes the current rows, where its Kind does not tell
	ByCommit bool `json:"by_commit,omitzero"` // a stream is joined with a table as of each row's commit
	ByClock  bool `json:"by_clock,omitzero"`  // a Keyed operator has no event time, so no rows wait

	// Zone is the time zone on which the Calls or the terms of a ClockFilter depend. It is empty for none, and for UTC.
	Zone string `json:"zone,omitzero"`
	// KeyZones has the zone of each database's table whose key has a time, unless that zone is UTC.
	KeyZones []string `json:"key_zones,omitempty"`
}

// Input describes what the state holds of one input.
type Input struct {
	Key      []Column `json:"key,omitempty"`       // by which the rows are grouped or joined
	Rows     []Column `json:"rows,omitempty"`      // the columns of the stored rows
	Table    bool     `json:"table,omitzero"`      // the rows are stored as those of a table
	TableKey []string `json:"table_key,omitempty"` // the columns that tell the stored rows apart

	// The rest concerns joins.
	Many      bool     `json:"many,omitzero"`       // a TablesJoin stores several rows for one Key, by their TableKey
	Only      []string `json:"only,omitzero"`       // unless nil, the other Rows are left out; see operator.Narrower
	InWhere   []string `json:"in_where,omitempty"`  // of the right input: the names in Where that mean its columns
	Partition []Column `json:"partition,omitempty"` // the part of Key by which an IndexedJoin is partitioned
	Changes   bool     `json:"changes,omitzero"`    // an IndexedJoin reads each change of the table's source
}

// Expression is an expression, and what else decides its results.
type Expression struct {
	Text  string `json:"text,omitzero"`
	Exact bool   `json:"exact,omitzero"` // its literals are decimals, and floats would give other results
	Zone  string `json:"zone,omitzero"`  // the time zone on which it depends; empty for none, and for UTC
}

// Order is one entry of the setting `order`. Its Text includes the direction.
type Order struct {
	Expression `json:"by"`
	Type       string `json:"type,omitzero"` // set if the state holds the value, as that of a Table does
}

// Call is a call of an aggregate function.
type Call struct {
	Function string     `json:"function"`
	Args     []Argument `json:"args,omitempty"`
	Where    string     `json:"where,omitzero"`

	Accumulator Accumulator `json:"accumulator,omitzero"`
	// Excerpt is the kind of the aggfunc.Excerpt that the call keeps of its list, followed by the excerpt's arguments.
	Excerpt []string `json:"excerpt,omitempty"`
	Late    string   `json:"late,omitzero"`     // its operator.LateRule
	OfTable bool     `json:"of_table,omitzero"` // it runs in the form that can retract rows
	Tried   bool     `json:"tried,omitzero"`    // Over stores null for a result that fails
}

// Argument is an argument of a Call.
type Argument struct {
	Text     string `json:"text"`
	Type     string `json:"type,omitzero"` // of its values; empty if the state does not depend on it
	Nullable bool   `json:"nullable,omitzero"`
}

// Accumulator describes the Go type in which a program's aggregate function keeps its state.
type Accumulator struct {
	Custom bool   `json:"custom,omitzero"`
	Format string `json:"format,omitzero"` // its fields, with their types
	// FieldOrder lists the fields as they lie in memory, if the type is stored in that form.
	FieldOrder string `json:"field_order,omitzero"`
}

// ClockBound compares Value with the time Clock+Shift; see expr.ClockBound.
type ClockBound struct {
	Enters bool       `json:"enters,omitzero"`
	Clock  string     `json:"clock"`
	Shift  int64      `json:"shift,omitzero"`
	Value  Expression `json:"value"`
}

// Step is a step of a pattern. An absent step has only its name.
type Step struct {
	Name   string   `json:"name"`
	Absent bool     `json:"absent,omitzero"`
	Times  int      `json:"times,omitzero"`
	Kept   []Column `json:"kept,omitempty"` // the columns of its rows that a partial match keeps
}

// Stored is the layout and the version with which a state was written.
type Stored struct {
	Version int
	Layout
}

// Encode returns the stored form of l. Equal layouts have the same.
func (l Layout) Encode() string { return l.encode() }

// EncodeHiding is Encode with each text replaced by what hide makes of it.
func (l Layout) EncodeHiding(hide func(string) string) string {
	return l.encode(json.WithMarshalers(json.MarshalToFunc(func(e *jsontext.Encoder, text string) error {
		return e.WriteToken(jsontext.String(hide(text)))
	})))
}

func (l Layout) encode(options ...json.Options) string {
	data, _ := json.Marshal(l, append(options, jsontext.AllowInvalidUTF8(true))...) // no field has a type that can fail
	return string(data)
}

// Decode is the inverse of Encode. It refuses a layout with unknown fields, which a later release has written.
func Decode(encoded string) (l Layout, err error) {
	if err := json.Unmarshal([]byte(encoded), &l, json.RejectUnknownMembers(true)); err != nil {
		return Layout{}, fmt.Errorf("decode the state layout %q: %w", encoded, err)
	}
	return l, nil
}

// Equal reports whether two layouts describe the same state.
func (l Layout) Equal(o Layout) bool { return l.Encode() == o.Encode() }

// Mismatch returns the error for stored state that has another layout than l.
func (l Layout) Mismatch(stored Layout) error {
	return fmt.Errorf("its state has layout %q, and it now needs %q", stored, l)
}

// Input returns the i-th of l.Inputs, or the zero value if there are fewer.
func (l Layout) Input(i int) Input {
	if i >= len(l.Inputs) {
		return Input{}
	}
	return l.Inputs[i]
}

// EqualButRows reports whether two layouts differ at most in the Rows of their inputs.
func (l Layout) EqualButRows(o Layout) bool {
	l.Inputs = slices.Clone(l.Inputs)
	for i := range l.Inputs {
		l.Inputs[i].Rows = o.Input(i).Rows
	}
	return l.Equal(o)
}

// Narrow returns the layout of a join that stores only the given columns of each input. Nil means all.
func (l Layout) Narrow(columns [][]string) Layout {
	l.Inputs = slices.Clone(l.Inputs)
	for i := range l.Inputs {
		l.Inputs[i].Only = nil
		if i < len(columns) {
			l.Inputs[i].Only = columns[i]
		}
	}
	return l
}

// Whole returns the layout that the same operator has if it stores all columns.
func (l Layout) Whole() Layout { return l.Narrow(nil) }

// IsNarrow reports whether the state lacks columns of any input.
func (l Layout) IsNarrow() bool {
	return slices.ContainsFunc(l.Inputs, func(in Input) bool { return in.Only != nil })
}

// JoinsTable reports whether l is the layout of a join of a stream with a table.
func (l Layout) JoinsTable() bool {
	return l.Kind == LatestJoin || l.Kind == AsOfJoin || l.Kind == IndexedJoin
}
