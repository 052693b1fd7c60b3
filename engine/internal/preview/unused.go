package preview

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// Columns is a set of column names.
type Columns map[string]bool

// Unused holds, for each node's output, the columns that nothing reads and that a source, an unnest or an
// exchange may therefore have replaced with nulls.
type Unused map[*dsl.Node]Columns

// FindUnused follows the pruned columns of a graph downstream.
func FindUnused(g *dsl.Graph) Unused {
	u := Unused{}
	for _, n := range g.Nodes {
		u[n] = Columns{}
		u[n].addOthers(n.Schema, n.Want)
		if n.Kind == dsl.Operator {
			for i := range n.Inputs {
				u.passThrough(n, i)
			}
		}
	}
	return u
}

// On returns the unused columns of the rows on any of the edges.
func (u Unused) On(edges ...dsl.Edge) Columns {
	all := Columns{}
	for _, e := range edges {
		switch {
		case e.Schema() == dsl.ErrorSchema:
		case e.From.IsLate(e.Port):
			for i, ports := range e.From.LatePorts {
				if slices.Contains(ports, e.Port) {
					maps.Copy(all, u.On(e.From.Inputs[i]...))
				}
			}
		default:
			maps.Copy(all, u[e.From])
		}
	}
	return all
}

// passThrough adds the unused columns that an operator copies from one of its inputs.
func (u Unused) passThrough(n *dsl.Node, input int) {
	in, schema := u.On(n.Inputs[input]...), n.Inputs[input][0].Schema()
	if input < len(n.Needs) {
		in.addOthers(schema, n.Needs[input])
	}
	if n.Op.PassesThrough || n.Op.Output == schema {
		maps.Copy(u[n], in)
	}
	if input < len(n.Op.Through) {
		for to, from := range n.Op.Through[input] {
			added := input < len(n.Needs) && n.Needs[input] != nil && schema.Index(from) < 0 // such as a row's ID, which needs all columns
			if in[from] || added {
				u[n][to] = true
			}
		}
	}
}

// addOthers adds the columns of s that are not wanted. A nil list wants all.
func (c Columns) addOthers(s *columnar.Schema, wanted []string) {
	if wanted == nil {
		return
	}
	for _, name := range s.Names() {
		if !slices.Contains(wanted, name) {
			c[name] = true
		}
	}
}
