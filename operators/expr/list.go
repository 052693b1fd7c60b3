package expr

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/types"

	"github.com/millrace/millrace/operators/columnar"
)

// List columns are passed to the virtual machine as typed arrays, so tags[0] is a string
// and an unknown member is a compile error.

// isList reports whether a node names a column of lists.
func (c *checker) isList(n ast.Node) bool {
	k := -1
	switch n := n.(type) {
	case *ast.IdentifierNode:
		for _, v := range c.lets {
			if v.name == n.Value {
				return false
			}
		}
		k = c.schema.Index(n.Value)
	case *ast.MemberNode:
		if object, name, ok := constantMember(n); ok && object == "$env" {
			k = c.schema.Index(name)
		} else if path := c.path(n); path != nil {
			k = c.schema.Lookup(path...)
		}
	}
	return k >= 0 && c.schema.Columns[k].Type.Kind == columnar.List
}

// machineElement returns the type of a list's elements. Nullable values have type any,
// since the machine's own types have no null.
func machineElement(elem *columnar.Schema) types.Type {
	if elem.Plain() {
		return machineColumn(elem.Columns[0].Type)
	}
	return machineObject(elem, elem.Entries())
}

func machineObject(elem *columnar.Schema, entries []columnar.Entry) types.Type {
	members := types.Map{}
	for _, e := range entries {
		if e.Column < 0 {
			members[e.Name] = machineObject(elem, e.Entries)
		} else {
			members[e.Name] = machineColumn(elem.Columns[e.Column].Type)
		}
	}
	return members
}

func machineColumn(t columnar.Type) types.Type {
	switch {
	case t.Kind == columnar.List:
		return types.Array(machineElement(t.Elem))
	case t.Nullable:
		return types.Any
	}
	return machineType(typeOf(t).kind)
}

// listValue converts a row's list to a value of the virtual machine.
func listValue(a *array.List, elem *columnar.Schema, row int) ([]any, error) {
	from, to := a.ValueOffsets(row)
	columns := columnar.Elements(a)
	list := make([]any, to-from)
	for i := range list {
		var err error
		if elem.Plain() {
			list[i], err = cellValue(columns[0], elem.Columns[0].Type, int(from)+i)
		} else {
			list[i], err = objectValue(columns, elem, elem.Entries(), int(from)+i)
		}
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

func objectValue(columns []arrow.Array, elem *columnar.Schema, entries []columnar.Entry, row int) (map[string]any, error) {
	object := make(map[string]any, len(entries))
	for _, e := range entries {
		var err error
		if e.Column < 0 {
			object[e.Name], err = objectValue(columns, elem, e.Entries, row)
		} else {
			object[e.Name], err = cellValue(columns[e.Column], elem.Columns[e.Column].Type, row)
		}
		if err != nil {
			return nil, err
		}
	}
	return object, nil
}

func cellValue(a arrow.Array, t columnar.Type, row int) (any, error) {
	if a.IsNull(row) {
		return nil, nil
	}
	switch a := a.(type) {
	case *array.Boolean:
		return a.Value(row), nil
	case *array.Int64:
		return int(a.Value(row)), nil
	case *array.Float64:
		return a.Value(row), nil
	case *array.Timestamp:
		return time.UnixMicro(int64(a.Value(row))).UTC(), nil
	case *array.Decimal64:
		return columnar.DecimalToFloat(int64(a.Value(row)), t.Scale), nil
	case *array.Binary:
		return a.Value(row), nil
	case *array.List:
		return listValue(a, t.Elem, row)
	case *array.String:
		if t.Kind == columnar.JSON {
			return decodeJSON(a.Value(row))
		}
		return a.Value(row), nil
	}
	panic("expr: an element of " + t.String())
}
