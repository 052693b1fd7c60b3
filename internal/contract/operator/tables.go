package operator

import (
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// EmptyRower is a keyed operator that can have a row while its input has none.
type EmptyRower interface {
	// EmptyRow returns that row, or nil. The operator need not be open.
	EmptyRow() *columnar.Batch
}

// RowHolder is a lookup that can leave it to the engine when its stream rows are joined.
type RowHolder interface {
	// HoldRows is called before Open. Stream rows are then joined only by JoinHeld.
	HoldRows()
	// HeldRows returns a number above those of all rows so far, which never falls, and whether any row waits.
	HeldRows() (end int64, waiting bool)
	// JoinHeld joins the rows that are numbered below end. It may return operators.ErrUnfinished.
	JoinHeld(end int64, out operators.Output) error
}

// Rereader is an Truncater that can also take a reread.Step. It is called in the same way.
type Rereader interface {
	// Reread deletes the old rows, if this is its point for that. inSource names a column of its table as the Span does.
	Reread(at int64, step *reread.Step, inSource func(column string) string) error
}
