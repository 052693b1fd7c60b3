package operator

import (
	"encoding/json"
	"strings"
)

// narrowPrefix begins the layout of state that lacks some columns. It stands in front, so that no earlier
// release takes that for a layout that it knows.
const narrowPrefix = "only the columns "

// Narrower is an operator that stores only the columns in operators.Context.Wanted of its tables, and emits null
// for the others. Its plan declares no Columns, since those would also prune the tables from which it is refilled.
type Narrower interface {
	Lister
	// Reads returns the columns of an input that the operator itself needs.
	Reads(input int) []string
}

// Repeater is a stateless operator that copies an input row into several output rows.
type Repeater interface {
	// RepeatOnly is called before Open with the output columns that are read. The others may then be null.
	RepeatOnly(columns []string)
}

// NarrowLayout returns the layout of a Narrower that stores some columns of each input. Nil means all.
func NarrowLayout(whole string, columns [][]string) string {
	if columns == nil {
		return whole
	}
	list, _ := json.Marshal(columns) // strings cannot fail
	return narrowPrefix + string(list) + " of " + whole
}

// SplitLayout is the inverse of NarrowLayout. It accepts any layout.
func SplitLayout(layout string) (whole string, columns [][]string) {
	rest, narrow := strings.CutPrefix(layout, narrowPrefix)
	if !narrow {
		return layout, nil
	}
	d := json.NewDecoder(strings.NewReader(rest))
	if d.Decode(&columns) != nil {
		return layout, nil
	}
	return strings.TrimPrefix(rest[d.InputOffset():], " of "), columns
}

// WholeLayout returns the layout that the same operator would have with all columns.
func WholeLayout(layout string) string {
	whole, _ := SplitLayout(layout)
	return whole
}
