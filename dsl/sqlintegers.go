package dsl

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/translate"
)

// In SQL an int64 is a bigint, whose sum is numeric, unless its source declares an int32 or a query has computed another
// type. Release a31245e9 took every input's int64 for an integer, so sum(n) / 2 was an int64 without its fraction.

// classesOf returns the classes of the integers of a node that has been planned. Those of a query follow from its lowering.
func (r *reader) classesOf(n *Node) translate.Classes {
	if n.Kind == Source {
		return translate.DeclaredClasses(n.Schema)
	}
	classes := translate.Classes{}
	for i, edges := range slices.Backward(n.Inputs) {
		in := r.classesOn(edges...)
		if len(in) == 0 {
			continue
		}
		for _, name := range n.Schema.Names() {
			if class, known := in[nameBefore(n, i, name)]; known {
				classes[name] = class
			}
		}
	}
	return classes
}

// classesOn returns the classes of the rows of all the edges.
func (r *reader) classesOn(edges ...Edge) (classes translate.Classes) {
	for i, e := range edges {
		var one translate.Classes
		switch {
		case isErrors(e):
		case e.From.IsLate(e.Port):
			input := slices.IndexFunc(e.From.LatePorts, func(ports []string) bool { return slices.Contains(ports, e.Port) })
			one = r.classesOn(e.From.Inputs[input]...)
		case e.Port == "" || e.From.Op.PassesThrough:
			one = r.byName[e.From.Name].classes
		}
		if i > 0 {
			one = one.Merged(classes)
		}
		classes = one
	}
	return classes
}

// WithIntegerQueries returns the same pipeline, in which some sql operators take an int64 for an integer, as release
// a31245e9 did. They are those for which keeps is true, if that changes what they compute. The engine calls it with
// what the log has recorded.
func (g *Graph) WithIntegerQueries(keeps func(query *Node) bool) *Graph {
	candidates := where(g.Nodes, func(n *Node) bool { return n.isQuery() && keeps(n) })
	if g.withLegacy == nil || len(candidates) == 0 {
		return g.withIntegers(nil)
	}
	today, rules := g.withIntegers(nil), g.rules
	rules.allIntegers = true
	former, err := g.withLegacy(rules)
	if err != nil { // that release has not run this file
		return today
	}
	var names []string
	for _, n := range candidates {
		if today.codeOf(n.Name) != former.codeOf(n.Name) {
			names = append(names, n.Name)
		}
	}
	return g.withIntegers(names)
}

// IntegerQueries returns the names of the sql operators that WithIntegerQueries has chosen.
func (g *Graph) IntegerQueries() []string {
	if g.rules.integers == nil {
		return nil
	}
	return *g.rules.integers
}

func (g *Graph) withIntegers(queries []string) *Graph {
	if slices.Equal(queries, g.IntegerQueries()) {
		return g
	}
	rules := g.rules
	rules.integers = &queries
	other, err := g.reparse(rules)
	if err != nil { // a take-over reports the wrong choice
		return g
	}
	other.Name, other.Options = g.Name, g.Options
	return other
}

func (rules Legacy) takesIntegers(query string) bool {
	return rules.allIntegers || rules.integers != nil && slices.Contains(*rules.integers, query)
}

// codeOf returns all settings of a query's parts.
func (g *Graph) codeOf(query string) string {
	var code strings.Builder
	for _, n := range g.Nodes {
		if n.PartOf == query && n.part != nil {
			eachText(n.part.Config, "", func(key string, text translate.Text) { code.WriteString(key + ": " + text.Code + "\n") })
		}
	}
	return code.String()
}
