package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// A late call is an aggregate function that was added to a running aggregate while a replay could not supply all earlier
// rows. Its column allows null, which the pipeline file does not show. So a side record lists the late calls, and every
// later run plans the file with them; see dsl.Graph.WithLateCalls.

const latePrefix = "late/"

// lateCall is the record of one late call. The side record maps operator.Call.ID to it.
type lateCall struct {
	Rule    operator.LateRule `json:"rule"`
	Entries []string          `json:"entries,omitempty"` // the columns that the call's StateLoss names
}

func (pv *Provenances) lateCalls(n *dsl.Node) (calls map[string]lateCall) {
	pv.side.read(latePrefix+pv.names.Of(n), &calls)
	return calls
}

// LateCalls returns the recorded rules of an operator's late calls. The pipeline file may no longer have these calls.
func (pv *Provenances) LateCalls(n *dsl.Node) operator.LateCalls {
	late := operator.LateCalls{}
	for id, call := range pv.lateCalls(n) {
		late[id] = call.Rule
	}
	return late
}

// SetCalls makes the next epoch record which of an operator's calls are late. The StateLoss of a late call moves with the
// call to other columns, and ends when the call is removed.
func (pv *Provenances) SetCalls(n *dsl.Node, calls []operator.Call) {
	was, now := pv.lateCalls(n), map[string]lateCall{}
	for _, call := range calls {
		if call.Late != "" {
			now[call.ID] = lateCall{call.Late, append(now[call.ID].Entries, call.Entries...)}
		}
	}
	if len(now) > 0 {
		pv.side.set(latePrefix+pv.names.Of(n), now)
	} else if len(was) > 0 {
		pv.side.set(latePrefix+pv.names.Of(n), nil)
	}
	if len(was) == 0 {
		return
	}
	var losses []StateLoss
	for _, l := range pv.Losses(n) {
		if l.Inherited || l.Columns == nil || l.remapColumns(was, now) {
			losses = append(losses, l)
		}
	}
	pv.SetLosses(n, losses)
}

// remapColumns sets a loss's Columns to the columns that its late calls have now. It reports whether any column is left.
func (l *StateLoss) remapColumns(was, now map[string]lateCall) bool {
	var columns []string
	for id, call := range was {
		if slices.ContainsFunc(call.Entries, func(name string) bool { return slices.Contains(l.Columns, name) }) {
			columns = append(columns, now[id].Entries...)
			l.Accepted = l.Accepted || now[id].Rule == operator.Accepted
		}
	}
	slices.Sort(columns)
	l.Columns = slices.Compact(columns)
	return len(columns) > 0
}
