package verb

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// PlanBy checks the key's columns.
func PlanBy(v spec.Value, schema *columnar.Schema) (by []columnar.Column, errs spec.Errors) {
	seen := map[string]bool{}
	for _, name := range v.Names {
		i := schema.Index(name.Text)
		switch {
		case i < 0:
			e := UnknownColumn(name, schema)
			if p, err := expr.Compile(name.Text, schema, expr.Options{}); strings.Contains(name.Text, "(") || err == nil && len(p.Columns()) > 0 {
				e.Hint = ComputeFirst(name.Text)
			}
			errs = append(errs, e)
		case seen[name.Text]:
			errs = append(errs, spec.Errorf(name.Pos, "duplicate", "column %q appears twice", name.Text))
		case schema.Columns[i].Type.Nested():
			e := spec.Errorf(name.Pos, "type-mismatch", "column %q is %s, which is not comparable and cannot be a key", name.Text, schema.Columns[i].Type.Values())
			e.Hint = "extract a value from it with map first"
			errs = append(errs, e)
		default:
			by = append(by, schema.Columns[i])
		}
		seen[name.Text] = true
	}
	return by, errs
}

// KeyColumns returns the names and indexes of the key columns.
func KeyColumns(by []columnar.Column, schema *columnar.Schema) (names []string, columns []int) {
	names = make([]string, len(by))
	for i, c := range by {
		names[i] = c.Name
		columns = append(columns, schema.Index(c.Name))
	}
	return names, columns
}

// KeyText formats key columns for a state layout.
func KeyText(by []columnar.Column) string {
	parts := make([]string, len(by))
	for i, b := range by {
		parts[i] = b.Name + ": " + b.Type.Values()
	}
	return strings.Join(parts, ", ")
}

func KindsOf(columns []columnar.Column) (kinds []columnar.Kind) {
	for _, c := range columns {
		kinds = append(kinds, c.Type.Kind)
	}
	return kinds
}

// UnknownColumn returns the error for a name that is not in schema.
func UnknownColumn(name spec.Value, schema *columnar.Schema) *spec.Error {
	e := spec.Errorf(name.Pos, "unknown-column", "unknown column %q", name.Text)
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
