package operator

import (
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// This file defines the contract between the engine and an operator whose state consists of independent calls,
// as that of an aggregate does. After an edit of the calls, the operator copies its state into the new layout, so
// those that stay lose nothing. The engine decides when, supplies a replay for the added calls, and commits the copy.

// LateRule says what a late call emits for a group of which it lacks rows. A call is late if it was added when a replay
// could not give all input. Its column allows null under either rule. The zero value is that of any other call.
type LateRule string

// The rules of late calls.
const (
	Masked   LateRule = "masked"   // null
	Accepted LateRule = "accepted" // its value over the rows that it has
)

// LateCalls holds the rules of an operator's late calls, by Call.ID.
type LateCalls map[string]LateRule

// lateSetting is the name under which an operator's configuration has its LateCalls. No file can state it.
const lateSetting = "late calls"

// AddTo stores l in the configuration that an operator is planned with.
func (l LateCalls) AddTo(c spec.Config) {
	var v spec.Value
	for id, rule := range l {
		v.Map = append(v.Map, spec.Entry{Key: id, Value: spec.Value{Text: string(rule)}})
	}
	c.Values[lateSetting] = v
}

// LateCallsOf returns what AddTo has stored.
func LateCallsOf(c spec.Config) LateCalls {
	l := LateCalls{}
	for _, e := range c.Values[lateSetting].Map {
		l[e.Key] = LateRule(e.Value.Text)
	}
	return l
}

// ShowLacking names another such setting. With it, an aggregate of groups has the column Lacking(name) for each entry with a late call.
const ShowLacking = "show lacking"

// Generated names another such setting, which is true in the parts of a query. There a column "*" is a value like any
// other, which the columns that come and go beside it do not change.
const Generated = "generated"

// KeepsUndeclared names another such setting, which is true if a source of the pipeline declares "*": json.
const KeepsUndeclared = "keeps undeclared"

// Lacking returns the name of a column that is true where an entry lacks rows, under either rule, and otherwise null.
func Lacking(entry string) string { return entry + "_lacks_rows" }

// Call is a call of an aggregate function.
type Call struct {
	// ID identifies its state. It does not depend on spelling, and calls that can share their state have the same.
	ID string
	// Function names the aggregate function, or the state that it shares with other functions.
	Function string
	// Entries names the columns of the file that are computed from it.
	Entries []string
	Late    LateRule
}

// ByColumn is an operators.Operator that keeps its state by call.
type ByColumn interface {
	ByColumn() CallState
}

// CallState describes the state of a ByColumn operator.
type CallState interface {
	Calls() []Call
	// EditOf returns the edit that leads from a stored layout to the present one, or nil if more than the calls differ.
	EditOf(stored statelayout.Stored) CallEdit
}

// CallStateOf returns the CallState of a planned operator, or nil if it does not implement ByColumn.
func CallStateOf(p *operators.Plan) CallState {
	if p == nil || p.Key == nil {
		return nil
	}
	instance, err := p.New()
	if op, ok := instance.(ByColumn); ok && err == nil {
		return op.ByColumn()
	}
	return nil
}

// CallEdit is a change of an operator's calls.
type CallEdit interface {
	// Added returns the calls for which the stored state has nothing.
	Added() []Call
	// Removed returns the stored calls whose state is discarded.
	Removed() []statelayout.Call
	// ChangesResults reports whether the operator now emits other rows, names aside.
	ChangesResults() bool
	// FormerNotes returns the operators.Plan.Notes of the version that wrote the state, as far as its layout tells.
	FormerNotes() []operators.Note
	// Convert copies the state of one task. No operator may be open on any of the views.
	Convert(Conversion) (Lack, error)
}

// Conversion is the argument of CallEdit.Convert. Its views have the same partitions.
type Conversion struct {
	From *statestore.View // has the stored layout, and no unfinished steps
	To   *statestore.View // is empty

	// Replay is the state that the present operator has computed from the input that is left, up to the same positions
	// and watermarks as From. It is nil if there is no such input, or no call is added.
	Replay *statestore.View
	// Since is the event time from which Replay has all rows.
	Since int64
	// SameRows promises that each row of Replay is also in From. A group that counts as many in both is then complete.
	SameRows bool

	// Step is called between pages. It must commit To, and may evict from all views.
	Step func() error
}

// Lack says which rows the added calls lack after a conversion. A greater value includes the lesser ones.
type Lack uint8

// The values of Lack.
const (
	LacksNothing    Lack = iota
	LacksUnreplayed      // some groups have rows that the replay did not give
	LacksStored          // some rows that were read before the edit count in no added call, although they may have been replayed
)
