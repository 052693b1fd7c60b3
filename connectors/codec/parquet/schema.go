package parquet

import (
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// maxDepth limits the nesting of a file's schema. A list or map takes two levels.
const maxDepth = 64

// shape is what a node of a schema holds.
type shape uint8

const (
	leafShape shape = iota
	objectShape
	listShape
	mapShape // a list of objects whose members are a key and a value
)

// node is a part of a file's schema, without the groups that only wrap the elements of lists and maps.
//
// A leaf's column has a slot for each value, null and empty list. The slot's definition level counts how
// many of the optional and repeated nodes above it are present, and its repetition level says which
// list it continues; 0 begins a row.
type node struct {
	name     string
	id       int // 0 if it has no field ID
	shape    shape
	optional bool
	bare     bool    // a list that is only a repeated field
	def      uint8   // the lowest definition level at which it is not null; a list has elements from def+1
	rep      uint8   // the repetition level of a list's further elements, or the highest of a leaf
	children []*node // an object's members, or a list's one element

	column int // of a leaf: its chunk in each row group
	typ    leafType
}

func (n *node) member(name string) *node {
	i := slices.IndexFunc(n.children, func(c *node) bool { return c.name == name })
	if n.shape != objectShape || i < 0 {
		return nil
	}
	return n.children[i]
}

// holdsOnlyNulls reports whether the writer has seen no value, and so could not tell the type.
func (n *node) holdsOnlyNulls() bool { return n.shape == leafShape && n.typ.meaning == alwaysNull }

// String names what the node holds, for messages.
func (n *node) String() string {
	if n.shape == leafShape {
		return n.typ.String()
	}
	return [...]string{objectShape: "a group", listShape: "a list", mapShape: "a map"}[n.shape]
}

// schemaParser reads the elements of a footer, which lists them depth first.
type schemaParser struct {
	rest   []format.SchemaElement
	leaves int
	path   int // bytes of the names around the current field
	paths  int // bytes of the full names of all leaves so far
}

func parseSchema(elements []format.SchemaElement) (root *node, leaves int, err error) {
	if len(elements) == 0 {
		return nil, 0, damaged("it has no schema")
	}
	p := schemaParser{rest: elements[1:]}
	root = &node{shape: objectShape}
	err = p.members(root, elements[0].NumChildren.V, 0)
	return root, p.leaves, err
}

func (p *schemaParser) members(parent *node, count int32, depth int) error {
	if depth >= maxDepth {
		return fmt.Errorf("the Parquet schema has more than %d levels", maxDepth)
	}
	for range count {
		child, err := p.next(parent.def, parent.rep, depth+1)
		if err != nil {
			return err
		}
		parent.children = append(parent.children, child)
	}
	return nil
}

// next reads a field. One that is repeated becomes a list of itself.
func (p *schemaParser) next(def, rep uint8, depth int) (*node, error) {
	if len(p.rest) == 0 {
		return nil, damaged("its schema is incomplete")
	}
	e := &p.rest[0]
	p.rest = p.rest[1:]
	n := &node{name: e.Name, id: int(e.FieldID), def: def, rep: rep}
	switch e.RepetitionType.V {
	case format.Optional:
		n.optional, n.def = true, def+1
	case format.Repeated:
		n.def, n.rep = def+1, rep+1
		// If the field is itself a list, content raises n.rep to that of its elements.
		return &node{name: e.Name, id: int(e.FieldID), shape: listShape, bare: true, def: def, rep: rep + 1, children: []*node{n}}, p.content(n, e, depth)
	}
	return n, p.content(n, e, depth)
}

func (p *schemaParser) content(n *node, e *format.SchemaElement, depth int) (err error) {
	if e.NumChildren.V <= 0 {
		if !e.Type.Valid {
			return damaged("group %s is empty", e.Name)
		}
		n.column = p.leaves
		p.leaves++
		if p.paths += p.path + len(e.Name); p.paths > maxFooterBytes { // a row group repeats them in the footer
			return fmt.Errorf("the names of the Parquet file's columns take more than %d MiB", maxFooterBytes>>20)
		}
		n.typ, err = leafTypeOf(e)
		return err
	}
	n.shape = objectShape
	p.path += len(e.Name)
	defer func() { p.path -= len(e.Name) }()
	wraps := e.NumChildren.V == 1 && len(p.rest) > 0 && p.rest[0].RepetitionType.V == format.Repeated
	if err := p.members(n, e.NumChildren.V, depth); err != nil || !wraps {
		return err
	}
	n.unwrap(annotatedShape(e))
	return nil
}

// unwrap turns a group with one repeated field into the list or map that it is annotated as.
func (n *node) unwrap(as shape) {
	repeated := n.children[0]
	element := repeated.children[0]
	switch {
	case as == objectShape:
		return
	case as == mapShape && element.shape == objectShape && len(element.children) == 2:
		n.shape = mapShape
	default:
		n.shape = listShape
		if n.hasWrapper(element) {
			element = element.children[0]
		}
	}
	n.rep, n.children = repeated.rep, []*node{element}
}

// hasWrapper reports whether a list's repeated field only wraps the element, as the standard has it.
// Older writers repeat the element itself; these are the format's rules for telling them apart.
func (n *node) hasWrapper(repeated *node) bool {
	return repeated.shape == objectShape && len(repeated.children) == 1 && !repeated.children[0].bare &&
		repeated.name != "array" && repeated.name != n.name+"_tuple"
}

func annotatedShape(e *format.SchemaElement) shape {
	switch e.LogicalType.Value.(type) {
	case *format.ListType:
		return listShape
	case *format.MapType:
		return mapShape
	}
	switch converted, ok := e.ConvertedType.Get(); {
	case ok && converted == deprecated.List:
		return listShape
	case ok && (converted == deprecated.Map || converted == deprecated.MapKeyValue):
		return mapShape
	}
	return objectShape
}
