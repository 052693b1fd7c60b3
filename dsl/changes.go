package dsl

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
)

// An operator can read a table source's raw changes instead of its implicit table operator,
// which emits only each epoch's net change. See operators.Plan.Changes. Stateless operators
// between the two then run on those changes, if they keep the key and leave rows in place.

// versionsSuffix ends the name of an operator's copy that runs on raw changes, while the original
// serves readers of the table. User names cannot contain it.
const versionsSuffix = ".versions"

// tableSource returns the source whose implicit table operator e reads, or nil.
func (r *reader) tableSource(e Edge) *draft {
	if e.From == nil || e.Port != "" || !strings.HasSuffix(e.From.Name, tableSuffix) {
		return nil
	}
	return r.byName[e.From.shown()]
}

// changeSource returns the source from whose raw changes the table on e can be computed, or nil.
func (r *reader) changeSource(e Edge) *draft {
	for ; e.From != nil && e.From.Table != nil && len(e.From.Table.Key) > 0; e = e.From.Inputs[0][0] {
		if op := e.From.Op; op.Key != nil || !op.InPlace {
			if source := r.tableSource(e); source != nil && source.expire().Duration == 0 { // raw changes lack its deletes
				return source
			}
			return nil
		}
	}
	return nil
}

// describeChanges tells an operator's Plan whether its next input can be read as raw changes.
func (r *reader) describeChanges(in *operators.PlanInput, edges []Edge) {
	var source *draft
	e := edges[0]
	if len(edges) == 1 {
		source = r.changeSource(e)
	}
	in.Changes = append(in.Changes, source != nil)
	in.Whole = append(in.Whole, source != nil && source.Source.Whole)
	in.Derived = append(in.Derived, source != nil && r.tableSource(e) == nil)
	in.Dated = append(in.Dated, source != nil && source.hasDatedBacklog())
}

// hasDatedBacklog reports whether a table source holds versions at its first start, rather than a snapshot. Only a
// declared event time says so: a record's timestamp may be when the table was loaded.
func (d *draft) hasDatedBacklog() bool {
	database := d.Source.Changefeed != nil || d.Source.ReplaysAhead
	return d.EventTime != nil && !d.EventTime.Arrival && !d.statesHistory && !database
}

// readChanges connects the operators that read raw changes to their sources.
func (r *reader) readChanges() {
	onChanges, onTable := r.tableReaders()
	versions := map[*Node]*Node{} // the operator or its copy, whichever runs on changes
	redirect := func(e Edge) []Edge {
		if source := r.tableSource(e); source != nil {
			return []Edge{{From: source.Node}}
		}
		return []Edge{{From: versions[e.From], Port: e.Port}}
	}
	var drafts []*draft
	for _, d := range r.drafts {
		drafts = append(drafts, d)
		if onChanges[d.Node] && d.Op.Key == nil {
			moved := d
			if onTable[d.Node] {
				moved = copyForVersions(d)
				drafts = append(drafts, moved)
			}
			moved.Inputs, versions[d.Node] = [][]Edge{redirect(d.Inputs[0][0])}, moved.Node
		}
		for i := range d.Inputs {
			if !d.broken && d.takesChanges(i) {
				d.Inputs[i] = redirect(d.Inputs[i][0])
			}
		}
	}
	r.drafts = drafts
}

// tableReaders returns the nodes whose output is read as raw changes, and those whose output is
// read in the usual way.
func (r *reader) tableReaders() (onChanges, onTable map[*Node]bool) {
	onChanges, onTable = map[*Node]bool{}, map[*Node]bool{}
	for _, d := range slices.Backward(r.drafts) {
		moves := onChanges[d.Node] && d.Op.Key == nil
		for i, edges := range d.Inputs {
			changes := !d.broken && d.takesChanges(i)
			for _, e := range edges {
				if e.Port != errorsPort {
					onChanges[e.From] = onChanges[e.From] || changes || moves
					onTable[e.From] = onTable[e.From] || !changes && (!moves || onTable[d.Node])
				}
			}
		}
	}
	return onChanges, onTable
}

// copyForVersions copies an operator. The original applies the error policy to rows that fail.
func copyForVersions(d *draft) *draft {
	n, c := *d.Node, *d
	n.Name, n.Was = n.Name+versionsSuffix, ""
	c.Node, c.own = &n, &Policy{Action: Drop}
	return &c
}

// markArrivalOrder sets the class Arrival on operators whose results depend on when a reference file is
// reloaded, which happens only in an unbounded pipeline.
func markArrivalOrder(g *Graph) {
	if g.Bounded() {
		return
	}
	for _, n := range g.Nodes {
		for i := range n.Inputs {
			if from := n.ChangeSource(i); from != nil && from.Source.Whole {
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
	return slices.ContainsFunc(r.drafts, func(d *draft) bool { return !d.broken && d.ReadsChanges(source) })
}

// ReadsChanges reports whether the node reads the raw changes of a table source, directly or
// through stateless operators.
func (n *Node) ReadsChanges(source *Node) bool {
	for i := range n.Inputs {
		if source != nil && n.ChangeSource(i) == source {
			return true
		}
	}
	return false
}

func (n *Node) takesChanges(input int) bool {
	return n.Op != nil && input < len(n.Op.Changes) && n.Op.Changes[input]
}

// ChangeSource returns the table source whose raw changes arrive at an input, or nil.
func (n *Node) ChangeSource(input int) *Node {
	if !n.takesChanges(input) {
		return nil
	}
	from := n.Inputs[input][0].From
	for from.Kind != Source {
		from = from.Inputs[0][0].From
	}
	return from
}

// SourceColumn returns the source's column that a column of an input copies, or "" if it is
// computed. The input must carry raw changes.
func (n *Node) SourceColumn(input int, name string) string {
	for from := n.Inputs[input][0].From; from.Kind != Source; from = from.Inputs[0][0].From {
		switch op := from.Op; {
		case op.PassesThrough:
		case len(op.Through) > 0:
			name = op.Through[0][name]
		default:
			return ""
		}
	}
	return name
}
