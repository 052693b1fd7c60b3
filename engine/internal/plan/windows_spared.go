package plan

import "github.com/millrace/millrace/dsl"

// Spared describes the final windows of an operator that its input can no longer complete. The sinks have their only
// copy, so nothing emits them again or deletes them.
type Spared struct {
	// Complete is the least start of a window whose rows are all there.
	Complete int64 `json:"complete"`
	// Open is the earliest event time that the operator still accepted. The windows that have ended by then are final.
	Open int64 `json:"open"`
}

// Before returns the time before which the spared windows begin.
func (s Spared) Before() int64 { return min(s.Complete, s.Open) }

// Windowed reports whether an operator emits the results of fixed windows or of sessions, and forgets the final ones.
func Windowed(n *dsl.Node) bool {
	return Forgets(n) || Keyed(n) && n.Op.Timing != nil && (n.Op.Timing.Grid != "" || n.Op.Timing.Gap > 0)
}
