package traits

import "github.com/millrace/millrace/statestore"

// HeldRows tells whether the input rows that an operator has buffered in state have the columns that
// this version of the pipeline needs. An earlier version may have stored fewer, or other types. The
// engine asks before the operator runs, and refuses the state if a value is missing.
type HeldRows interface {
	// Columns describes what is needed. While it stays the same, the engine does not ask again.
	Columns() string
	// Read takes the next write to the operator's state, beginning with the oldest.
	Read(e statestore.Entry) error
	// Again reports, after the last write, whether all must be read once more.
	Again() bool
	// Lack returns what the rows in state lack, or nil.
	Lack() *Lack
}

// Lack is a column that buffered rows do not have as it is needed.
type Lack struct {
	Text string // "rows that it holds lack the column tip of type int64"
	// Optional is set if the operator has declared that it takes null instead. The run then only warns.
	Optional bool
}
