package dsl

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// prune pushes projections down to the sources, so that decoders can skip unused columns. It
// walks upstream from the sinks. An operator needs the columns it declares, plus the
// pass-through columns that are needed downstream. The operators in final get their final plans on the way.
func prune(g *Graph, final ...*Node) {
	wanted := map[*Node]map[string]bool{} // columns needed from a node's ports, except late ones
	late := map[*Node]map[string]bool{}   // columns needed from its late ports
	for _, n := range slices.Backward(g.Nodes) {
		if slices.Contains(final, n) {
			n.Op = new(*n.Op)
			n.Op.Final(n.Op, slices.Sorted(maps.Keys(wanted[n])))
		}
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if e.From == nil || e.Port == errorsPort {
					continue
				}
				into := wanted
				if e.From.IsLate(e.Port) {
					into = late
				}
				if into[e.From] == nil {
					into[e.From] = map[string]bool{}
				}
				maps.Copy(into[e.From], reads(n, i, e.Schema(), wanted[n], late[n]))
			}
		}
		switch {
		case n.Kind == Source:
			n.Want = sourceColumns(n, wanted[n])
		case n.Kind == Operator && n.Verb == "unnest" && n.Table == nil && wanted[n] != nil:
			n.repeated = inOrder(n.Schema, wanted[n])
		case n.Kind == Operator && n.Op.Key != nil:
			n.Needs = make([][]string, len(n.Inputs))
			for i, edges := range n.Inputs {
				in := edges[0].Schema()
				n.Needs[i] = inOrder(in, reads(n, i, in, wanted[n], nil))
			}
		}
	}
}

// inOrder lists columns in the order of their schema; nil if that is all of them.
func inOrder(schema *columnar.Schema, wanted map[string]bool) []string {
	want := []string{}
	for _, name := range schema.Names() {
		if wanted[name] {
			want = append(want, name)
		}
	}
	if len(want) == len(schema.Columns) {
		return nil
	}
	return want
}

// reads returns the input columns a node needs, given those needed from its output and late ports.
func reads(n *Node, input int, in *columnar.Schema, wanted, late map[string]bool) map[string]bool {
	need := map[string]bool{}
	if n.Kind == Sink || input >= len(n.Op.Columns) || n.Op.Columns[input] == nil {
		for _, c := range in.Columns {
			need[c.Name] = true
		}
		return need
	}
	for _, c := range n.Op.Columns[input] {
		need[c] = true
	}
	// An operator that returns its input schema passes rows through, even if undeclared.
	through := n.Op.PassesThrough || n.Op.Output == in
	for _, c := range in.Columns {
		if late[c.Name] || through && wanted[c.Name] {
			need[c.Name] = true
		}
	}
	if input < len(n.Op.Through) {
		for out, c := range n.Op.Through[input] {
			if wanted[out] {
				need[c] = true
			}
		}
	}
	return need
}

// sourceColumns computes Node.Want: the wanted and event-time columns in schema order, or nil
// for all. It also sets Record.Want.
func sourceColumns(n *Node, wanted map[string]bool) []string {
	wanted = withEventTime(n, wanted)
	if n.Record != nil {
		n.Record.want(n, wanted)
	}
	return inOrder(n.Schema, wanted)
}

// withEventTime adds the columns from which a source computes its event time to a copy of a set.
func withEventTime(n *Node, wanted map[string]bool) map[string]bool {
	if et := n.EventTime; et != nil {
		wanted = maps.Clone(wanted)
		if wanted == nil {
			wanted = map[string]bool{}
		}
		wanted[et.Field] = true
		if et.Program != nil {
			for _, c := range et.Program.Columns() {
				wanted[c] = true
			}
		}
	}
	return wanted
}

// needPositions marks the nodes whose batches must carry each row's source position: those
// upstream of a node that can fail on a row or breaks ties by position. Positions end at an
// exchange, after which a row has no single origin. A sink can always fail, since it encodes.
// Late rows leave before the exchange.
func needPositions(g *Graph) {
	fails := map[*Node]bool{} // the node or one downstream can fail on an input row
	for _, n := range slices.Backward(g.Nodes) {
		fails[n] = n.Kind == Sink || n.Kind == Operator && (n.Op.MayFail || n.Op.Positions || n.NeedPos && n.Op.Key == nil) || fails[n]
		for _, e := range slices.Concat(n.Inputs...) {
			switch {
			case e.From == nil || e.Port == errorsPort:
			case e.From.IsLate(e.Port):
				fails[e.From] = true // positions must reach its late port
			case fails[n]:
				e.From.NeedPos = true
			}
		}
	}
}
