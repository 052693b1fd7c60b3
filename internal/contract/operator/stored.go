package operator

import (
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file defines what an operator can tell about its state. With that, a backfill takes rows from state that the input
// may no longer have.

// Lister is an operator that keeps rows of its inputs. It can list them from state that it could not run on, because
// an earlier version of the pipeline wrote it.
type Lister interface {
	// StoredRows describes what state of a layout holds of an input. It returns nil if that is not enough for this
	// operator, or if it does not know the layout. The operator need not be open.
	StoredRows(layout statelayout.Stored, input int) *StoredRows
}

// StoredRows are the rows that state holds of an input.
type StoredRows struct {
	Kind   RowsKind
	Schema *columnar.Schema // as they were stored
	// OthersUnread is set if the operator reads no column of the input that Schema lacks.
	OthersUnread bool
	// List emits the rows of one task, each as often as it was added. It may write to the state, which the caller
	// then discards.
	List func(state *statestore.View, out operators.Output) error
}

// RowsKind is which rows of an input an operator stores.
type RowsKind uint8

// The values of RowsKind.
const (
	TableRows   RowsKind = iota // the present rows of a table
	StreamRows                  // every row of a stream
	WaitingRows                 // the rows of a stream that have no results yet, in order, with their times and positions
	WinningRows                 // the rows of a stream that no other has replaced or outranked
)

// Joiner is a Lister whose layout may not name the key by which it has stored a table.
type Joiner interface {
	// TableKey returns the key that the table at an input has now.
	TableKey(input int) []string
}

// NullFiller is an traits.HeldRows whose operator reads null where a buffered row lacks a column.
type NullFiller interface {
	// NullsFit reports whether all that the rows lack is columns of the input whose types allow null.
	NullsFit() bool
	// NullsWouldFit reports whether NullsFit would hold if all columns of the input allowed null.
	NullsWouldFit() bool
}

// ValueAudit is an traits.HeldRows that also takes the writes of statestore.View.Put.
type ValueAudit interface {
	ReadValue(e statestore.Entry) error
}

// WindowTable is an operator that can emit a table of windows, and forgets those that are final. The last column of
// its key is the start of the window.
type WindowTable interface {
	// ScanOpenWindows emits exactly the rows that the operator will retract, and changes no state.
	ScanOpenWindows(out operators.Output) error
}

// FinalColumn is the column of a WindowTable that is true for a row that can no longer change.
const FinalColumn = "final"

// Forgetter is an operator that reads tables, and can drop the groups that get no more changes.
type Forgetter interface {
	// ForgetGroups removes the state of some groups, and retracts nothing. It is called after FlushEpoch has finished.
	ForgetGroups(*ForgetPass) error
}

// ForgetPass is one epoch's search for such groups.
type ForgetPass struct {
	// Final reports whether a group goes. Anything may follow its key.
	Final func(key []byte) bool
	// Room is how many more state keys may be removed. If it ends at 0, some may be left, also a part of a group.
	Room int
	// EpochFull reports whether to stop before that, which sets Room to 0.
	EpochFull func() bool
	// Kept counts the state keys that were found to stay.
	Kept int
}

// Definer is an operator whose state outlasts an edit of its columns. Its layout covers its own expressions.
type Definer interface {
	// Definitions returns a text for each computed column, which stays the same while its values do. The names are
	// those behind Plan.After, and an object has one text for all members.
	Definitions() map[string]string
}

// Retractor is an operator that can notice a retraction of a row that it never had.
type Retractor interface {
	// StrayRetraction reports whether this instance has had one. A retraction can precede its row within an epoch, so
	// only FlushEpoch finds out.
	StrayRetraction() bool
}

// Strays implements Retractor for the operator that embeds it.
type Strays struct{ found bool }

// NoteCount notes how many copies of a row are left at the end of an epoch.
func (s *Strays) NoteCount(copies uint64) { s.found = s.found || int64(copies) < 0 }

// NoteRetraction notes the row that an epoch retracts under a key, if any, and the row that the key had.
func (s *Strays) NoteRetraction(retracted, had []byte) {
	s.found = s.found || len(retracted) > 0 && string(retracted) != string(had)
}

// StrayRetraction implements Retractor.
func (s *Strays) StrayRetraction() bool { return s.found }
