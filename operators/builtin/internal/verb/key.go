package verb

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// Key is the columns by which an operator groups or matches rows.
type Key struct {
	Columns []columnar.Column
	Names   []string // not nil, even if there are no columns
	Indexes []int    // in the input's schema
}

// Key reads a list of columns of the first input.
func (r *Reader) Key(field string) Key { return r.KeyOf(r.Get(field), r.Schema) }

// KeyOf reads a list of columns of a schema.
func (r *Reader) KeyOf(v spec.Value, schema *columnar.Schema) Key {
	k, seen := Key{Names: make([]string, 0, len(v.Names))}, map[string]bool{}
	for _, name := range v.Names {
		switch i := schema.Index(name.Text); {
		case i < 0:
			e := r.UnknownColumn(name, schema)
			if p, err := expr.Compile(name.Text, schema, expr.Options{}); strings.Contains(name.Text, "(") || err == nil && len(p.Columns()) > 0 {
				e.Hint = ComputeFirst(name.Text)
			}
		case seen[name.Text]:
			r.Errorf(name.Pos, "duplicate", "column %q appears twice", name.Text)
		case schema.Columns[i].Type.Nested():
			r.Errorf(name.Pos, "type-mismatch", "column %q is %s, which is not comparable and cannot be a key", name.Text, schema.Columns[i].Type.Values()).
				Hint = "extract a value from it with map first"
		default:
			k.Columns, k.Names, k.Indexes = append(k.Columns, schema.Columns[i]), append(k.Names, schema.Columns[i].Name), append(k.Indexes, i)
		}
		seen[name.Text] = true
	}
	return k
}

// String formats the key for a state layout.
func (k Key) String() string {
	parts := make([]string, len(k.Columns))
	for i, c := range k.Columns {
		parts[i] = c.Name + ": " + c.Type.Values()
	}
	return strings.Join(parts, ", ")
}

// Kinds returns the kinds of columns.
func Kinds(columns []columnar.Column) (kinds []columnar.Kind) {
	for _, c := range columns {
		kinds = append(kinds, c.Type.Kind)
	}
	return kinds
}

// UnknownColumn records and returns the error for a name that is not in schema.
func (r *Reader) UnknownColumn(name spec.Value, schema *columnar.Schema) *spec.Error {
	e := r.Errorf(name.Pos, "unknown-column", "unknown column %q", name.Text)
	e.Hint = spec.DidYouMean(name.Text, schema.Names())
	if members := schema.Find(name.Text); members != nil {
		e.Hint = fmt.Sprintf("%s is an object: name its members, such as %s", name.Text, schema.Columns[members[0]].Name)
	}
	return e
}

// ComputeFirst is the hint for an expression in place of a column's name.
func ComputeFirst(expression string) string {
	return fmt.Sprintf("only a column can stand here; compute it in an operator before this one: set: {name: '%s'}", strings.ReplaceAll(expression, "'", "''"))
}
