package plan

import "github.com/millrace/millrace/dsl"

// Spared describes the final windows of an operator that cannot be computed again, because part of their input is gone.
// The sinks have the only copy of their results, so a rebuild or rewind neither emits them again nor deletes them.
type Spared struct {
	// Complete is the start of the earliest window whose input rows all still exist.
	Complete int64 `json:"complete"`
	// Open is the earliest event time that the operator still accepted. The windows that have ended by then are final.
	Open int64 `json:"open"`
}

// Before returns the time before which the spared windows begin.
func (s Spared) Before() int64 { return min(s.Complete, s.Open) }

// Windowed reports whether an operator emits the results of fixed windows or of sessions, and forgets the final windows.
func Windowed(n *dsl.Node) bool {
	return DropsFinalWindows(n) || Keyed(n) && n.Op.Timing != nil && (n.Op.Timing.Grid != "" || n.Op.Timing.Gap > 0)
}
