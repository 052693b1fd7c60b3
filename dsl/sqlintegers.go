package dsl

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/translate"
)

// In SQL an int64 is a bigint, whose sum is numeric, unless its source declares an int32 or a query has computed another
// type.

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
