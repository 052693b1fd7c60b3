package dsl

import (
	"slices"

	"github.com/millrace/millrace/operators"
)

// An operator can read a table source's raw changes instead of its implicit table operator,
// which emits only each epoch's net change. See operators.Plan.Changes.

// tableSource returns the source whose implicit table operator e reads, or nil.
func (r *reader) tableSource(e Edge) *draft {
	if e.From == nil || e.Port != "" || e.From.shown() == e.From.Name {
		return nil
	}
	return r.byName[e.From.shown()]
}

// readChanges connects a planned operator directly to the sources whose raw changes it reads.
func (r *reader) readChanges(d *draft) {
	for i, changes := range d.Op.Changes {
		if changes {
			d.Inputs[i] = []Edge{{From: r.tableSource(d.Inputs[i][0]).Node}}
		}
	}
}

// markArrivalOrder sets the class Arrival on operators whose results depend on when a reference file is
// reloaded, which happens only in an unbounded pipeline.
func markArrivalOrder(g *Graph) {
	if g.Bounded() {
		return
	}
	for _, n := range g.Nodes {
		for _, edges := range n.Inputs {
			if from := edges[0].From; from != nil && n.ReadsChanges(from) && from.Source.Whole {
				n.Op.Class = max(n.Op.Class, operators.Arrival)
			}
		}
	}
}

// dropUnusedTables removes unread implicit table operators whose source has another consumer.
func (r *reader) dropUnusedTables() {
	read := readPorts(r.drafts)
	r.drafts = slices.DeleteFunc(r.drafts, func(d *draft) bool {
		source := r.tableSource(Edge{From: d.Node})
		if source == nil || read[Edge{From: d.Node}] || !r.changesRead(source.Node) {
			return false
		}
		for _, other := range r.drafts {
			for i, edges := range other.Inputs {
				other.Inputs[i] = slices.DeleteFunc(edges, func(e Edge) bool { return e.From == d.Node })
			}
		}
		return true
	})
}

// changesRead reports whether any operator reads the source's raw changes.
func (r *reader) changesRead(source *Node) bool {
	return slices.ContainsFunc(r.drafts, func(d *draft) bool { return d.ReadsChanges(source) })
}

// ReadsChanges reports whether the node reads the raw changes of a table source.
func (n *Node) ReadsChanges(source *Node) bool {
	if n.Op == nil {
		return false
	}
	for i, changes := range n.Op.Changes {
		if changes && n.Inputs[i][0].From == source {
			return true
		}
	}
	return false
}
