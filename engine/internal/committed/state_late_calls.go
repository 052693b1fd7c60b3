package committed

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/statestore"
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

func (c *Epoch) lateCalls(n *dsl.Node) (calls map[string]lateCall) {
	c.sideRecord(latePrefix+c.StableName(n), &calls)
	return calls
}

// LateCalls returns the recorded rules of an operator's late calls. The pipeline file may no longer have these calls.
func (c *Epoch) LateCalls(n *dsl.Node) operator.LateCalls {
	late := operator.LateCalls{}
	for id, call := range c.lateCalls(n) {
		late[id] = call.Rule
	}
	return late
}

// SetCalls makes the next epoch record which of an operator's calls are late. The StateLoss of a late call moves with the
// call to other columns, and ends when the call is removed.
func (c *Epoch) SetCalls(n *dsl.Node, calls []operator.Call) {
	was, now := c.lateCalls(n), map[string]lateCall{}
	for _, call := range calls {
		if call.Late != "" {
			now[call.ID] = lateCall{call.Late, append(now[call.ID].Entries, call.Entries...)}
		}
	}
	if len(now) > 0 {
		c.setSideRecord(latePrefix+c.StableName(n), now)
	} else if len(was) > 0 {
		c.setSideRecord(latePrefix+c.StableName(n), nil)
	}
	if len(was) == 0 {
		return
	}
	var losses []StateLoss
	for _, l := range c.Losses(n) {
		if l.Inherited || l.Columns == nil || l.remapColumns(was, now) {
			losses = append(losses, l)
		}
	}
	c.SetLosses(n, losses)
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

// LayoutChanged reports whether the last epoch had an operator's state in another format, or recorded none.
func (c *Epoch) LayoutChanged(n *dsl.Node) bool {
	return c.loaded.Epoch > 0 && c.loaded.Layouts[c.StableName(n)] != layoutHash(n.Op.StateVersion, n.Op.StateLayout)
}

// Converted makes the next epoch record that an aggregate's state has the calls of the present pipeline file.
func (c *Epoch) Converted(n *dsl.Node) {
	if as := c.StableName(n); c.Fingerprints.Expressions[as] != "" {
		c.Fingerprints.Expressions[as] = OwnExpressions(c.plan, n)
	}
}

// RearrangesColumns reports whether columns of a table were removed or renamed since the last epoch, and no column is
// new. Another order or spelling of the columns also counts, if nothing else has changed on the path to the sink.
func (c *Epoch) RearrangesColumns(table, sink *dsl.Node) bool {
	if c.loaded.Fingerprints == nil {
		return false
	}
	was, now := c.loaded.Fingerprints.Columns[c.StableName(table)], c.definitions(table)
	known := slices.Collect(maps.Values(was))
	for _, hash := range now {
		if !slices.Contains(known, hash) {
			return false
		}
	}
	id := c.TargetID(sink)
	return !maps.Equal(was, now) || len(now) > 0 && slices.Equal(c.loaded.Fingerprints.Paths[id], c.Fingerprints.Paths[id])
}

// KeysUnder returns the TargetRecord.Keys that a table's sink had while the table's state had another layout.
func (c *Epoch) KeysUnder(sink *dsl.Node, layout statestore.StateLayout) string {
	return c.targetRecord(sink, func(*dsl.Node) string { return layout.Text }).Keys
}
