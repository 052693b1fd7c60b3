package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// VerdictRecords holds the verdicts on nodes. A node is stale if it differs from what a fresh start would have built, and
// neither the pipeline file nor its state shows that any longer. So the epoch that learns of the difference records a
// verdict, which later epochs repeat until the node is rebuilt or removed. For sources and sinks, see
// verdicts_connectors.go.
type VerdictRecords struct {
	plan  *plan.Plan
	names *Names

	stale              Verdicts           // the verdicts in the epoch's own record
	committed, changed map[string]Verdict // the verdicts with records of their own, by key; the next epoch writes changed
}

// Verdict is what is wrong with a stale node.
type Verdict struct {
	Reason string `json:"reason"`
	// Broken and Shared are copied from a connectors.Verdict.
	Broken bool   `json:"broken,omitempty"`
	Shared string `json:"shared,omitempty"`
}

// Verdicts holds the verdicts on stale nodes, by dsl.Kind string and then by stable name.
type Verdicts map[string]map[string]Verdict

// Of returns the verdict on a node, if it is stale.
func (vr *VerdictRecords) Of(n *dsl.Node) (v Verdict, stale bool) {
	v, stale = vr.stale[n.Kind.String()][vr.names.Of(n)]
	return v, stale
}

func (vr *VerdictRecords) markStale(n *dsl.Node, v Verdict) {
	kind := n.Kind.String()
	if vr.stale[kind] == nil {
		vr.stale[kind] = map[string]Verdict{}
	}
	vr.stale[kind][vr.names.Of(n)] = v
}

func (vr *VerdictRecords) clear(n *dsl.Node) {
	kind := n.Kind.String()
	delete(vr.stale[kind], vr.names.Of(n))
	if len(vr.stale[kind]) == 0 {
		delete(vr.stale, kind)
	}
}

// load restores the verdicts on the nodes that still exist.
func (vr *VerdictRecords) load(log *Recorded) {
	vr.stale = Verdicts{}
	vr.committed = log.verdicts
	vr.changed = nil
	for _, kind := range []dsl.Kind{dsl.Source, dsl.Operator, dsl.Sink} {
		if kept := owned(log.Epoch.Stale[kind.String()], vr.names.StableNames, kind); len(kept) > 0 {
			vr.stale[kind.String()] = kept
		}
	}
}

func (vr *VerdictRecords) rename(to renames) {
	if stale := vr.stale[dsl.Operator.String()]; stale != nil {
		vr.stale[dsl.Operator.String()] = renamed(to, stale)
	}
	for as, now := range to {
		vr.set(operatorVerdictKey(now), vr.at(operatorVerdictKey(as)))
	}
}
