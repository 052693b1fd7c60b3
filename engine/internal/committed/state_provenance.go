package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// provenance is what a node's state or target was computed from, and what it lacks. Neither the pipeline file nor the
// state shows that, and it must outlast any number of edits. It is stored as a side record, which changes only while the
// pipeline is not distributed.
type provenance struct {
	Inputs []Input      `json:"inputs,omitempty"` // see state_provenance_inputs.go
	Losses []StateLoss  `json:"losses,omitempty"` // see state_provenance_losses.go
	Spared *plan.Spared `json:"spared,omitempty"`
}

const provenancePrefix = "provenance/"

func (c *Epoch) provenanceKey(n *dsl.Node) string {
	if n.Kind == dsl.Sink {
		return provenancePrefix + "sink:" + c.StableName(n)
	}
	return provenancePrefix + c.StableName(n)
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

// loadProvenance compares the recorded inputs of each node with its inputs in the pipeline file. It deletes the
// provenance of the nodes that are gone.
func (c *Epoch) loadProvenance(log *Recorded) {
	c.provenances, c.published = nil, nil
	used := map[string]bool{}
	for _, n := range c.plan.Graph.Nodes {
		if !hasProvenance(n) || c.plan.Temporary {
			continue
		}
		var p provenance
		was := log.Epoch.Names[n.Kind.String()][n.Name].As
		dropped := n.Kind == dsl.Operator && slices.Contains(c.Dropped, was)
		key := c.provenanceKey(n)
		if dropped { // the sinks still have the results of the dropped state
			key = provenancePrefix + was
		}
		switch {
		case log.sideRecord(key, &p):
		case dropped || hadNode(log, n, c.StableName(n)):
			p.Inputs = c.unrecordedInputs(log)
		default:
			p.Inputs = c.givenUpBefore(log, n)
		}
		p.Inputs = c.presentInputs(log, n, p.Inputs)
		c.renameLosses(n, p.Losses, log.Epoch.Names)
		c.setProvenance(n, p)
		if dropped {
			c.GiveUpInputs(n, func(Input) bool { return true })
		}
		used[c.provenanceKey(n)] = true
	}
	for _, key := range c.sideKeys(provenancePrefix) {
		if !used[key] && !c.Layout.Distributed() {
			c.setSideRecord(key, nil)
		}
	}
}

func hadNode(log *Recorded, n *dsl.Node, as string) bool {
	return log.Epoch.Epoch > 0 && (log.Epoch.Names == nil || log.Epoch.Names.Owners(n.Kind)[as] != "")
}

// provenanceOf returns a copy of a node's provenance.
func (c *Epoch) provenanceOf(n *dsl.Node) provenance {
	p := c.provenances[nodeID{n.Kind, n.Name}]
	p.Inputs, p.Losses = slices.Clone(p.Inputs), slices.Clone(p.Losses)
	return p
}

func (c *Epoch) setProvenance(n *dsl.Node, p provenance) {
	if c.provenances == nil {
		c.provenances = map[nodeID]provenance{}
	}
	c.provenances[nodeID{n.Kind, n.Name}], c.published = p, nil
	if !c.Layout.Distributed() {
		c.setSideRecord(c.provenanceKey(n), p)
	}
}

// Spared returns the spared windows of an operator, if it has any. These are final windows whose input is gone, so
// nothing may emit them again or delete them.
func (c *Epoch) Spared(n *dsl.Node) (s plan.Spared, has bool) {
	if recorded := c.provenances[nodeID{n.Kind, n.Name}].Spared; recorded != nil && (plan.Windowed(n) || n.ByWindow != nil) {
		return *recorded, true
	}
	return s, false
}

// Spare makes the next epoch record which windows of an operator are spared; none if s is nil.
func (c *Epoch) Spare(n *dsl.Node, s *plan.Spared) {
	p := c.provenanceOf(n)
	p.Spared = s
	c.setProvenance(n, p)
}
