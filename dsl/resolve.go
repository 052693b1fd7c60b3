package dsl

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/spec"
)

// resolve turns the names in `from` into edges.
func (r *reader) resolve() {
	for _, d := range r.drafts {
		if d.query != nil {
			r.resolveQuery(d)
		}
		if d.Kind == Source || d.from == nil {
			continue
		}
		before := r.count
		for _, input := range r.inputs(d) {
			var edges []Edge
			for _, ref := range d.from[input] {
				if e, ok := r.edge(d, ref); ok {
					edges = append(edges, r.tableEdges(e)...)
				}
			}
			d.Inputs = append(d.Inputs, edges)
		}
		d.broken = d.broken || r.count != before
	}
}

// inputs returns a node's input names in the verb's order. It reports a malformed `from`.
func (r *reader) inputs(d *draft) []string {
	only := []string{""}
	s, ok := r.catalog.Operators.Lookup(d.Verb)
	_, plain := d.from[""]
	if d.Kind != Operator || !ok || len(s.Inputs) == 0 {
		if !plain {
			r.errorf(d.fromPos, "type", "%s has one input", d.Name).Hint = "set from to a name or a list of names"
			return nil
		}
		return only
	}
	if plain {
		r.errorf(d.fromPos, "type", "%s has the inputs %s", d.Verb, strings.Join(s.Inputs, " and ")).Hint =
			"from: {" + strings.Join(s.Inputs, ": <name>, ") + ": <name>}"
		return nil
	}
	for _, given := range slices.Sorted(maps.Keys(d.from)) {
		if !slices.Contains(s.Inputs, given) {
			r.errorf(d.fromPos, "unknown-key", "%s has no input %q", d.Verb, given).Hint = spec.DidYouMean(given, s.Inputs)
		}
	}
	for _, input := range s.Inputs {
		if _, ok := d.from[input]; !ok {
			r.errorf(d.fromPos, "missing-key", "%s needs the input %q", d.Verb, input)
		}
	}
	return s.Inputs
}

// edge resolves one reference. Ports declared by a plan are checked later, with the schemas.
func (r *reader) edge(d *draft, ref reference) (Edge, bool) {
	name, port, hasPort := strings.Cut(ref.text, ".")
	from := r.byName[name]
	switch {
	case name == errorsName && !hasPort:
		return r.errorEdge(d, ref, Edge{Port: errorsPort})
	case from == nil && r.queryOf(name) != nil:
		return r.partEdge(d, ref, r.queryOf(name))
	case from == nil && r.sinks[name] != nil:
		e := r.errorf(ref.pos, "sink-as-input", "%s is a sink and has no output", name)
		e.Hint = "read the sink's input instead"
		if port == errorsPort {
			e.Hint = "its error rows are in from: errors"
		}
		return Edge{}, false
	case from == nil:
		r.errorf(ref.pos, "unknown-name", "unknown source or operator %q", name).Hint = spec.DidYouMean(ref.text, r.readable())
		return Edge{}, false
	case hasPort && port == "":
		r.errorf(ref.pos, "unknown-port", "a side output's name is missing after %s.", name).Hint = "the side outputs are " + name + ".late and " + name + ".errors"
		return Edge{}, false
	case port == errorsPort:
		return r.errorEdge(d, ref, Edge{From: from.Node, Port: port})
	case port == latePort && from.Kind == Source:
		r.errorf(ref.pos, "unknown-port", "a source has no late rows").Hint = "lateness is decided at the first windowed operator; read its .late"
		return Edge{}, false
	case hasPort && from.Kind == Source:
		e := r.errorf(ref.pos, "unknown-port", "source %s has no side output %q", name, port)
		e.Hint = "it has " + name + ".errors"
		r.unknownPorts[e] = unknownPort{ref, d}
		return Edge{}, false
	}
	return Edge{From: from.Node, Port: port}, true
}

// errorEdge lets only sinks read error ports: an operator could receive its own failures.
func (r *reader) errorEdge(d *draft, ref reference, e Edge) (Edge, bool) {
	if d.Kind == Operator {
		r.errorf(ref.pos, "errors-to-operator", "only a sink can read an error output").Hint =
			"write " + ref.text + " to a topic and process that in a separate pipeline"
		return Edge{}, false
	}
	return e, true
}

// readable lists what `from` may name.
func (r *reader) readable() []string {
	names := []string{errorsName}
	for name, d := range r.byName {
		names = append(names, name)
		if d.Kind == Operator {
			names = append(names, name+"."+latePort, name+"."+errorsPort)
		}
	}
	slices.Sort(names)
	return names
}
