package committed

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Provenances holds the provenance of each operator and sink. It tells whether a replay can give a node all its rows
// again, and which results are incomplete.
type Provenances struct {
	plan        *plan.Plan
	names       *Names
	number      *atomic.Uint64
	side        *sideStore
	distributed func() bool
	positions   *Positions
	operators   *OperatorProgress

	byNode    map[nodeID]provenance
	published *publishedLosses // a cache; nil after the losses have changed
}

// provenance is what a node's state or target was computed from, and what it lacks. Neither the pipeline file nor the
// state shows that, and it must outlast any number of edits. It is stored as a side record, which changes only while the
// pipeline is not distributed.
type provenance struct {
	Inputs []Input      `json:"inputs,omitempty"` // see provenance_inputs.go
	Losses []StateLoss  `json:"losses,omitempty"` // see provenance_losses.go
	Spared *plan.Spared `json:"spared,omitempty"`
}

const provenancePrefix = "provenance/"

func (pv *Provenances) key(n *dsl.Node) string {
	if n.Kind == dsl.Sink {
		return provenancePrefix + "sink:" + pv.names.Of(n)
	}
	return provenancePrefix + pv.names.Of(n)
}

// nodeID identifies a node, and its copies in a backfill.
type nodeID struct {
	kind dsl.Kind
	name string
}

// hasProvenance reports whether a node can hold rows that no replay gives again.
func hasProvenance(n *dsl.Node) bool {
	return plan.Keyed(n) && !n.Op.Regroups || n.Kind == dsl.Sink && (n.Sink.Topic+n.Sink.TopicPrefix != "" || n.Table != nil)
}

// load compares the recorded inputs of each node with its inputs in the pipeline file. It deletes the
// provenance of the nodes that are gone.
func (pv *Provenances) load(log *Recorded) {
	pv.byNode, pv.published = nil, nil
	used := map[string]bool{}
	for _, n := range pv.plan.Graph.Nodes {
		if !hasProvenance(n) || pv.plan.Temporary {
			continue
		}
		var p provenance
		was := log.Epoch.Names[n.Kind.String()][n.Name].As
		dropped := n.Kind == dsl.Operator && slices.Contains(pv.names.Dropped, was)
		key := pv.key(n)
		if dropped { // the sinks still have the results of the dropped state
			key = provenancePrefix + was
		}
		switch {
		case log.sideRecord(key, &p):
		case dropped || hadNode(log, n, pv.names.Of(n)):
			p.Inputs = pv.unrecordedInputs(log)
		default:
			p.Inputs = pv.givenUpBefore(log, n)
		}
		p.Inputs = pv.presentInputs(log, n, p.Inputs)
		pv.renameLosses(n, p.Losses, log.Epoch.Names)
		pv.set(n, p)
		if dropped {
			pv.GiveUpInputs(n, func(Input) bool { return true })
		}
		used[pv.key(n)] = true
	}
	for _, key := range pv.side.keys(provenancePrefix) {
		if !used[key] && !pv.distributed() {
			pv.side.set(key, nil)
		}
	}
}

func hadNode(log *Recorded, n *dsl.Node, as string) bool {
	return log.Epoch.Names.Owners(n.Kind)[as] != ""
}

// of returns a copy of a node's provenance.
func (pv *Provenances) of(n *dsl.Node) provenance {
	p := pv.byNode[nodeID{n.Kind, n.Name}]
	p.Inputs, p.Losses = slices.Clone(p.Inputs), slices.Clone(p.Losses)
	return p
}

func (pv *Provenances) set(n *dsl.Node, p provenance) {
	if pv.byNode == nil {
		pv.byNode = map[nodeID]provenance{}
	}
	pv.byNode[nodeID{n.Kind, n.Name}], pv.published = p, nil
	if !pv.distributed() {
		pv.side.set(pv.key(n), p)
	}
}

// Spared returns the spared windows of an operator, if it has any. These are final windows whose input is gone, so
// nothing may emit them again or delete them.
func (pv *Provenances) Spared(n *dsl.Node) (s plan.Spared, has bool) {
	if recorded := pv.byNode[nodeID{n.Kind, n.Name}].Spared; recorded != nil && (plan.Windowed(n) || n.ByWindow != nil) {
		return *recorded, true
	}
	return s, false
}

// Spare makes the next epoch record which windows of an operator are spared; none if s is nil.
func (pv *Provenances) Spare(n *dsl.Node, s *plan.Spared) {
	p := pv.of(n)
	p.Spared = s
	pv.set(n, p)
}

// ReopenSpared makes the next epoch record that some operators spare no window that ends after a time.
func (pv *Provenances) ReopenSpared(operators []*dsl.Node, to int64) {
	for _, n := range operators {
		if spared, has := pv.Spared(n); has {
			spared.Open = min(spared.Open, to)
			pv.Spare(n, &spared)
		}
	}
}
