package committed

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/statestore"
)

// A call that was added to an aggregate over a gap has a column that allows null, which the file does not show. So a side
// record lists those calls, and every later run plans the file with them; see dsl.Graph.WithLateCalls.

const latePrefix = "late/"

// lateCall is the record of one, by operator.Call.ID.
type lateCall struct {
	Rule    operator.LateRule `json:"rule"`
	Entries []string          `json:"entries,omitempty"` // the columns that its loss names
}

func (c *Epoch) lateCalls(n *dsl.Node) (calls map[string]lateCall) {
	c.sideRecord(latePrefix+c.StableName(n), &calls)
	return calls
}

// LateCalls returns the recorded rules of an operator's late calls. The file may no longer have them.
func (c *Epoch) LateCalls(n *dsl.Node) operator.LateCalls {
	late := operator.LateCalls{}
	for id, call := range c.lateCalls(n) {
		late[id] = call.Rule
	}
	return late
}

// SetCalls makes the next epoch record which of an operator's calls are late. Their losses follow them to other
// columns, and end with them.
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

// remapColumns gives a loss the present columns of its calls. It reports whether any is left.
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

// Converted makes the next epoch record that an aggregate's state has the calls of the present file.
func (c *Epoch) Converted(n *dsl.Node) {
	if as := c.StableName(n); c.Fingerprints.Expressions[as] != "" {
		c.Fingerprints.Expressions[as] = OwnExpressions(c.plan, n)
	}
}

// RearrangesColumns reports whether columns of a table were removed or renamed since the last epoch, and none is new.
// That includes another order or spelling, if nothing else has changed on the way to a sink.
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
