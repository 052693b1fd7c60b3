package redrive

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Route is the part of a pipeline that a record passes when it enters again. Other branches have counted the record the
// first time. So it takes only the edges that lead to a node at which it has failed, and the edges downstream of such a
// node.
type Route struct {
	// Nodes are the operators and sinks that the record can reach, in the graph's order, except the nodes that handle
	// error rows.
	Nodes []*dsl.Node
	// Rebuilt are the operators that the record skips, because a rebuild has already given it to them.
	Rebuilt []*dsl.Node
	// Distant are the operators among Nodes at which a row can be late, and that only other keyed operators feed.
	Distant []*dsl.Node
	// Filtered is set if the record has failed at a single node, which can also receive rows of the record that had not
	// failed. The redrive passes only the failed rows to that node.
	Filtered *dsl.Node
	// Doubts explain why some of the nodes may get a row twice.
	Doubts []string

	before, behind map[*dsl.Node]bool // upstream and downstream of the nodes at which the record failed; those nodes are in both
	avoided        map[*dsl.Node]bool
}

func newRoute(p *plan.Plan, source *dsl.Node, failedAt []string, rebuilt []*dsl.Node) *Route {
	r := &Route{avoided: map[*dsl.Node]bool{}}
	var targets []*dsl.Node
	for _, name := range failedAt {
		nodes := nodesNamed(p, source, name)
		if len(nodes) == 0 {
			r.doubt("%s, where they failed, is no longer downstream of %s, so they take every branch, also those that had them", name, source.Name)
			nodes = append(nodes, source)
		} else if len(nodes) > 1 {
			r.doubt("an operator and a sink are both named %s, and the letters do not say at which they failed", name)
		}
		targets = append(targets, nodes...)
	}
	r.before, r.behind = plan.Feeding(p.Graph, targets...), plan.DownstreamOf(p.Graph, targets...)
	r.avoid(p, source, rebuilt)
	several, direct := r.walk(p, source)
	if p.SourceTopics(source) != "" && !r.behind[source] && plan.Unpacks(source) {
		several = "a record of " + source.Name + " holds several rows"
	}
	switch {
	case several == "":
	case len(targets) == 1 && direct:
		r.Filtered = targets[0]
		r.doubt("%s; only those that had failed are reprocessed, unless the fix changes them before %s", several, r.Filtered.Name)
	default:
		r.doubt("%s, and those that had not failed are reprocessed too", several)
	}
	return r
}

// Takes reports whether the record passes from a port to a node that reads it.
func (r *Route) Takes(from plan.Port, to *dsl.Node) bool {
	return from.Name == plan.ErrorsPort || !r.avoided[to] && (r.behind[from.Node] || r.before[to])
}

// TimesAt returns the earliest event time with which a row of time t at its source, or a result of that row, arrives at
// each operator. It leaves out the operators that get only a table's changes, which are never late.
func (r *Route) TimesAt(source *dsl.Node, t int64) map[*dsl.Node]int64 {
	arrives, leaves := map[*dsl.Node]int64{}, map[*dsl.Node]int64{source: t}
	for _, n := range r.Nodes {
		var times []int64
		for _, e := range slices.Concat(n.Inputs...) {
			if at, ok := leaves[e.From]; ok && e.Port != plan.ErrorsPort && !plan.IsTable(e) && r.Takes(plan.PortOf(e), n) {
				times = append(times, at)
			}
		}
		if len(times) == 0 || n.Kind != dsl.Operator {
			continue
		}
		at := slices.Min(times)
		arrives[n], leaves[n] = at, at
		if plan.EmitsByWatermark(n) {
			leaves[n] = n.Op.Timing.FirstEnd(at) - 1
		}
	}
	return arrives
}

// avoid closes the paths to rebuilt operators. A row can be stopped only before its first exchange, so the first keyed
// operator on such a path is skipped as a whole.
func (r *Route) avoid(p *plan.Plan, source *dsl.Node, rebuilt []*dsl.Node) {
	for _, first := range p.SourceFragment(source).Keyed {
		after := plan.DownstreamOf(p.Graph, first)
		for _, n := range rebuilt {
			if after[n] && (r.before[first] || r.behind[first]) {
				r.avoided[first] = true
				if !slices.Contains(r.Rebuilt, n) {
					r.Rebuilt = append(r.Rebuilt, n)
				}
			}
		}
	}
}

// walk sets Nodes and Distant. several explains why several rows of the record can arrive at the node where it failed,
// or is "" if they cannot. direct reports whether no exchange lies before that node.
func (r *Route) walk(p *plan.Plan, source *dsl.Node) (several string, direct bool) {
	reached, direct := map[*dsl.Node]bool{source: true}, true
	for _, n := range p.Graph.Nodes {
		ways := 0 // the inputs by which a row may have reached n the first time
		for _, e := range slices.Concat(n.Inputs...) {
			if !reached[e.From] || e.Port == plan.ErrorsPort || !r.Takes(plan.PortOf(e), n) {
				continue
			}
			reached[n] = true
			if !r.behind[e.From] {
				ways++
			}
		}
		if !reached[n] || n == source {
			continue
		}
		if (n.DecidesLate || plan.EmitsByWatermark(n)) && !slices.Contains(p.SourceFragment(source).Keyed, n) {
			r.Distant = append(r.Distant, n)
		}
		r.Nodes = append(r.Nodes, n)
		switch {
		case ways > 1:
			several = "a record's rows reach " + n.Name + " on several ways"
		case r.behind[n] || plan.Keyed(n):
		case !n.Op.InPlace && !n.Op.PassesThrough && n.Op.Calls == 0:
			several = n.Name + " can make several rows of a record"
		}
		if plan.Keyed(n) && !r.behind[n] {
			direct = false
			r.doubt("on the way to where they failed they pass %s, which may have had them", n.Name)
		}
	}
	return several, direct
}

func (r *Route) doubt(format string, args ...any) {
	r.Doubts = append(r.Doubts, fmt.Sprintf(format, args...))
}

func isDestination(n *dsl.Node) bool { return n.Kind == dsl.Sink || plan.Keyed(n) }

// nodesNamed returns the nodes that a name in a dead letter can stand for, given the source of the letter's record.
// There can be two, since a sink may have the name of an operator.
func nodesNamed(p *plan.Plan, source *dsl.Node, name string) []*dsl.Node {
	if name == source.Name || name == source.Was {
		if sinks := named(p.SourceFragment(source).Sinks, name); sinks != nil {
			return append(sinks, source)
		}
		return []*dsl.Node{source}
	}
	f, after := p.SourceFragment(source), plan.DownstreamOf(p.Graph, source)
	if near := named(slices.Concat(f.Nodes, f.Keyed, f.Sinks), name); near != nil {
		return near
	}
	operator, _, _ := strings.Cut(name, ".") // the operator may no longer have the inserted stage that computed its keys
	return named(slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return !after[n] }), operator)
}

func named(nodes []*dsl.Node, name string) (found []*dsl.Node) {
	for _, n := range nodes {
		if n.Name == name || n.Was == name {
			found = append(found, n)
		}
	}
	return found
}

// NewDecoder returns a decoder of the format of a source that is a stream.
func NewDecoder(source *dsl.Node) (codec.Decoder, error) {
	f, ok := codec.Lookup(source.Format.Name)
	if !ok || f.NewDecoder == nil {
		return nil, fmt.Errorf("the record cannot be reprocessed, because the source %s does not decode single records", source.Name)
	}
	return f.NewDecoder(source.Source.Schema, plan.SourceColumns(source), source.Format.Config)
}
