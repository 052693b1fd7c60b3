package dsl

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/spec"
)

// resolveQuery turns the names in FROM into edges.
func (r *reader) resolveQuery(d *draft) {
	q, before := d.query, r.count
	if q.statement == nil {
		return
	}
	q.inputs, d.Inputs = map[*syntax.Source]Edge{}, [][]Edge{nil}
	for _, s := range q.statement.Inputs {
		ref := reference{r.inputName(d, s), q.locate(s.From)}
		if s.Literal && q.prompt == nil {
			r.errorf(ref.pos, "sql-unsupported", "in a pipeline, FROM takes the name of a source or operator, not %s", q.statement.Quote(s.Span)).Hint =
				"declare it under sources, and write its name without quotes"
		} else if e, ok := r.edge(d, ref); ok {
			q.inputs[s] = r.tableEdges(e)[0]
			d.Inputs[0] = append(d.Inputs[0], q.inputs[s])
		}
	}
	d.broken = d.broken || r.count != before
}

// inputName returns an input as `from` would name it. Without quotes its case matters only if it decides.
func (r *reader) inputName(d *draft, s *syntax.Source) string {
	if p := d.query.prompt; p != nil && p.Inputs[s] != "" {
		return p.Inputs[s]
	}
	if s.Quoted {
		return s.Name
	}
	name, _, _ := strings.Cut(s.Name, ".")
	return spelling(name, r.byName) + s.Name[len(name):]
}

// spelling returns the only key that equals name without regard to case, or else name.
func spelling[V any](name string, known map[string]V) string {
	alike := slices.DeleteFunc(slices.Collect(maps.Keys(known)), func(key string) bool { return !strings.EqualFold(key, name) })
	if len(alike) == 1 {
		return alike[0]
	}
	return name
}

// partEdge resolves a reference to a part, which does not exist yet. Until partEdges replaces the edge,
// it comes from the query, and its port is the whole reference.
func (r *reader) partEdge(d *draft, ref reference, owner *draft) (Edge, bool) {
	e := Edge{From: owner.Node, Port: ref.text}
	if strings.HasSuffix(ref.text, "."+errorsPort) {
		return r.errorEdge(d, ref, e)
	}
	return e, true
}

// connectParts replaces a node's edges from queries with those from their parts.
func (r *reader) connectParts(d *draft) bool {
	before := r.count
	for i, edges := range d.Inputs {
		d.Inputs[i] = nil
		for _, e := range edges {
			for _, part := range r.partEdges(e, d.fromPos) {
				if part.From != nil && part.From.query != nil && slices.Contains(d.Inputs[i], part) {
					r.errorf(d.fromPos, "duplicate-input", "%s is named twice; its rows would count twice", part)
				}
				d.Inputs[i] = append(d.Inputs[i], part)
			}
		}
	}
	return r.count == before
}

// partEdges returns what an edge stands for once its query, if any, is lowered. It reports an edge that stands for nothing.
func (r *reader) partEdges(e Edge, at spec.Pos) []Edge {
	if e.From == nil || !e.From.isQuery() {
		return []Edge{e}
	}
	edges, err := e.From.query.output(e.Port)
	if err != nil {
		err.Pos = at
		r.report(err)
	}
	return edges
}

// output returns the edges that carry a side output of the query, or the output of a part; see partEdge.
func (q *query) output(port string) (edges []Edge, err *spec.Error) {
	switch {
	case port == errorsPort:
		for _, n := range q.parts {
			edges = append(edges, Edge{From: n, Port: errorsPort})
		}
		return edges, nil
	case port == latePort && len(q.late) == 1:
		return q.late, nil
	case port == latePort && len(q.late) > 1:
		return nil, &spec.Error{Rule: "unknown-port", Msg: "rows can be late at several places in " + q.name, Hint: "name one of " + strings.Join(edgeNames(q.late), ", ")}
	case !strings.HasPrefix(port, q.name+partSeparator):
		return []Edge{{From: q.parts[len(q.parts)-1], Port: port}}, nil
	}
	name, port, _ := strings.Cut(port, ".")
	var names []string
	for _, n := range q.parts {
		if n.Name == name {
			return []Edge{{From: n, Port: port}}, nil
		}
		names = append(names, n.Name)
	}
	return nil, &spec.Error{Rule: "unknown-name", Msg: fmt.Sprintf("%s has no part %q", q.name, name), Hint: spec.DidYouMean(name, names)}
}

func edgeNames(edges []Edge) (names []string) {
	for _, e := range edges {
		names = append(names, e.String())
	}
	return names
}

// lateOutputs returns a side output for each input of an operator whose rows can be late.
func (r *reader) lateOutputs(d *draft) (edges []Edge) {
	for i, ports := range d.LatePorts {
		if rows, _ := r.merge(d, i, d.Inputs[i]); d.DecidesLate && ports != nil && !rows.decided {
			edges = append(edges, Edge{From: d.Node, Port: ports[len(ports)-1]})
		}
	}
	return edges
}
