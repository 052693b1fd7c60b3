package operator

import "github.com/millrace/millrace/internal/contract/statelayout"

// These operators have no operators.Timing.Reach, yet a rebuild can do without old input.

// ClockFilter is an operator whose rows leave as the clock passes them.
type ClockFilter interface {
	// FirstKept returns, by column, the earliest time of the rows that state of a layout holds once the clock has
	// reached now. It omits the columns that set no such limit.
	FirstKept(layout statelayout.Layout, now int64) map[string]int64
	// Calls returns one for each column of a stream that the operator only stores, with that column's name as its ID.
	// A late column was added when the stored rows could not be read again, and is null in them.
	Calls() []Call
}

// Deduplicator is an operator in which a row can suppress later ones. Those suppress none in turn, so only a key that
// never pauses depends on older rows, and only for which of its rows pass.
type Deduplicator interface {
	// Within returns for how many microseconds of event time a row suppresses others.
	Within() int64
}
