package parquet

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/spelling"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// binder matches declared columns with the nodes of one file, by name.
type binder struct {
	work    *workspace
	zone    *time.Location
	fitter  *fit.Fitter
	cursors []*cursor
	absent  []string // the columns that the file lacks
}

// column returns the assembler of a column that lies within a row or an element. prefix names that
// element, for messages.
func (b *binder) column(within *node, schema *columnar.Schema, c columnar.Column, prefix string) (assembler, error) {
	name, path := prefix+c.Name, c.Path()
	if path == nil && c.Name != "" {
		path = []string{c.Name}
	}
	declared := schema.Entries()
	for _, step := range path {
		if within.holdsOnlyNulls() {
			return b.missing(name, c.Type, step, within)
		}
		if within.shape != objectShape {
			return nil, mismatch(name, "a member of an object", within)
		}
		member := within.member(step)
		if member == nil {
			if other := spelling.Other(step, slices.Values(memberNames(within)), declared); other != "" {
				return nil, &codec.SetupError{Problem: fmt.Sprintf("the file has no column %s, but it has %s", name, other), Fix: spelling.Advice}
			}
			return b.missing(name, c.Type, step, within)
		}
		if i := slices.IndexFunc(declared, func(e columnar.Entry) bool { return e.Name == step }); i >= 0 {
			declared = declared[i].Entries
		}
		within = member
	}
	return b.value(name, c.Type, within)
}

func (b *binder) missing(name string, t columnar.Type, step string, within *node) (assembler, error) {
	if t.Nullable {
		b.absent = append(b.absent, name)
		return nullAssembler{}, nil
	}
	return nil, &codec.SetupError{Problem: fmt.Sprintf("the file has no column %s (%s)", name, spec.DidYouMean(step, memberNames(within))),
		Fix: fmt.Sprintf("correct the name, or declare it %s|null if only some files have it", t)}
}

func memberNames(n *node) (names []string) {
	for _, member := range n.children {
		names = append(names, member.name)
	}
	return names
}

func (b *binder) value(name string, t columnar.Type, n *node) (assembler, error) {
	switch {
	case n.holdsOnlyNulls() && t.Kind == columnar.List && n.rep == 0:
		return nullAssembler{}, nil
	case n.shape == leafShape:
		if c := newConversion(&n.typ, t, b.zone, b.fitter); c != nil {
			return scalarAssembler{b.cursor(name, n, c)}, nil
		}
	case t.Kind == columnar.JSON:
		return b.json(name, n), nil
	case t.Kind == columnar.List && n.shape != objectShape && (t.Map == nil || n.shape == mapShape):
		return b.list(name, t, n)
	}
	return nil, mismatch(name, t.String(), n)
}

func mismatch(name, declared string, n *node) error {
	return &codec.SetupError{Problem: fmt.Sprintf("column %s is declared as %s, but the file has %s", name, declared, n),
		Fix: "declare it as " + cmp.Or(describeText(n), "json")}
}

func (b *binder) cursor(name string, leaf *node, conversion *conversion) *cursor {
	c := newCursor(b.work, name, leaf, conversion)
	b.cursors = append(b.cursors, c)
	return c
}

// branchFrom returns a node with the cursors that were added after the first ones.
func (b *binder) branchFrom(n *node, first int) branch {
	return branch{n, b.cursors[first:len(b.cursors):len(b.cursors)]}
}

func (b *binder) list(name string, t columnar.Type, n *node) (assembler, error) {
	a := &listAssembler{}
	first := len(b.cursors)
	prefix := name + "[]"
	element, within := t.Elem, n.children[0]
	if t.Map != nil { // writers name the key and the value as they like
		key, err := b.value(name+"[].key", element.Columns[0].Type, within.children[0])
		if err != nil {
			return nil, err
		}
		a.columns = []assembler{key}
		element = t.Map
		within = within.children[1]
	}
	if !element.Plain() {
		prefix += "."
	}
	for _, c := range element.Columns {
		column, err := b.column(within, element, c, prefix)
		if err != nil {
			return nil, err
		}
		a.columns = append(a.columns, column)
	}
	a.branch = b.branchFrom(n, first)
	if len(a.cursors) == 0 {
		return nil, mismatch(name, t.String(), n)
	}
	return a, nil
}

func (b *binder) json(name string, n *node) *jsonAssembler {
	a, first := &jsonAssembler{name: name}, len(b.cursors)
	if n.shape == leafShape {
		c := newConversion(&n.typ, columnar.Type{Kind: columnar.JSON, Nullable: true}, b.zone, b.fitter)
		c.quotes = true
		b.cursor(name, n, c)
	}
	for _, child := range n.children {
		member := b.json(name, child)
		if n.shape == objectShape {
			member.key = append(jsonscan.AppendString(nil, []byte(child.name)), ':')
		}
		a.children = append(a.children, member)
	}
	a.branch = b.branchFrom(n, first)
	return a
}
