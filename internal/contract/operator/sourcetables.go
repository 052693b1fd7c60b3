package operator

import "github.com/millrace/millrace/operators"

// SinceEver precedes all event times of streams. A change that is valid from the beginning of time
// has its own time minus Ever, which is below SinceEver and preserves the order of such changes.
const (
	SinceEver = -1 << 59
	Ever      = 1 << 60
)

// Completer is an operator that builds a table from full snapshots (see columnar.Positions.Reading).
type Completer interface {
	// Complete is called after the last row of a snapshot, which may be empty. Table rows that the
	// snapshot lacks are deleted. A snapshot that is not completed before the next begins has no effect.
	Complete(reading int64) error
}

// Merger is a Completer that can apply a snapshot of which some rows are unknown.
type Merger interface {
	// Merge is like Complete, but keeps the rows that the snapshot lacks.
	Merge(reading int64) error
}

// Truncater is an operator that reads the changes of a table source which can be emptied at once.
type Truncater interface {
	// Truncate deletes all rows. at is later than the event time of every change so far, and no later than
	// any that follows. It may return operators.ErrUnfinished, and need not store its progress: no change arrives
	// before it has finished, and after a failure it begins again.
	Truncate(at int64) error
}

// TableWatcher is an operator that tracks the progress of its Plan.Changes inputs.
type TableWatcher interface {
	// TableWatermark signals that no further change will take effect before t. Watermark is
	// never called with a later time.
	TableWatermark(t int64, out operators.Output) error
}

// TableLoader is an operator with Plan.Lookup, which buffers stream rows until its table is loaded.
type TableLoader interface {
	// TableLoaded is called once per instance, when Process has received the table as computed from
	// all that its sources held at the start. It is called again only after operators.ErrUnfinished.
	TableLoaded(out operators.Output) error
}

// TableHolder is an operator that keeps the table of a Plan.Changes input in its state. Often no
// other operator stores that table, so the engine serves it from here, under the name of its source.
type TableHolder interface {
	// HeldTable returns a reader of the input's rows, by the input's columns in Plan.Key. The rows
	// have the input's schema. It is called after Open.
	HeldTable(input int) operators.KeyReader
}
