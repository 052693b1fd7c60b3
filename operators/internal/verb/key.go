package verb

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// byField is the name of the field that By declares.
const byField = "by"

// By declares the field `by`, whose keys can be computed. doc says what its columns mean.
func By(doc, example string) spec.Field {
	return spec.Field{Name: byField, Type: spec.Names, Computed: true, Example: example,
		Doc: doc + ". A key can be computed, as in `[user, day: date(at)]`"}
}

// Key is the columns by which an operator groups or matches rows.
type Key struct {
	Columns []columnar.Column
	Names   []string // not nil, even if there are no columns
	Indexes []int    // in the input's schema
	// Replaced holds the computed keys that take the place of an input column.
	Replaced []spec.Entry

	before   *operators.Plan                   // computes keys; nil if all are input columns
	formulas map[string]statelayout.Expression // by computed key
}

// Key reads a list of columns of the first input. If the field is Computed, it adds the keys that have
// an expression to r.Schema, and the verb must pass its plan to Attach.
func (r *Reader) Key(field string) Key {
	k := r.ReplacingKey(field)
	for _, e := range k.Replaced {
		r.Errorf(e.Pos, "duplicate", "column %q already exists", e.Key).Hint = "choose another name for the key: a row keeps its columns"
	}
	return k
}

// ReplacingKey is like Key for a verb that emits no input rows, so that a key can have the name of a column.
func (r *Reader) ReplacingKey(field string) Key {
	v := r.Get(field)
	input := r.Schema
	errs := r.ErrorCount()
	columns := PassThrough(input)
	var notes []operators.Note
	formulas := map[string]statelayout.Expression{}
	var replaced []spec.Entry
	for _, e := range v.Map {
		p := r.Compile(e.Value, columnar.Invalid)
		if p == nil {
			continue
		}
		if name, ok := p.Column(); ok && name == e.Key {
			continue
		}
		column := Computed(p, input, input.Place(e.Key)...)
		if i := input.Index(e.Key); i >= 0 {
			columns[i], replaced = column, append(replaced, e)
		} else {
			columns = append(columns, column)
		}
		notes = append(notes, Note(e.Key, p))
		formulas[e.Key] = statelayout.Expression{Text: p.Canonical(), Exact: p.ExactLiterals(), Zone: p.Zone()}
	}
	if r.ErrorCount() > errs {
		return Key{Names: []string{}}
	}
	if len(formulas) == 0 {
		return r.keyOf(v, input, field == byField)
	}
	before, err := Project(input, columns, notes)
	if err != nil {
		r.Errorf(v.Pos, "duplicate", "%s", err)
		return Key{Names: []string{}}
	}
	r.Schema = before.Output
	k := r.keyOf(v, r.Schema, true)
	k.Replaced = replaced
	k.before = before
	k.formulas = formulas
	return k
}

// Attach adds the computing of keys to the plan of the operator that groups by k, and returns it.
func (k Key) Attach(plan *operators.Plan) *operators.Plan {
	plan.Before = k.before
	return plan
}

// AttachNext is Attach for the next of several inputs.
func (k Key) AttachNext(plan *operators.Plan) { plan.BeforeEach = append(plan.BeforeEach, k.before) }

// KeyOf reads a list of columns of a schema.
func (r *Reader) KeyOf(v spec.Value, schema *columnar.Schema) Key { return r.keyOf(v, schema, false) }

// keyOf is KeyOf. computable is set if the list could have expressions.
func (r *Reader) keyOf(v spec.Value, schema *columnar.Schema, computable bool) Key {
	k, seen := Key{Names: make([]string, 0, len(v.Names))}, map[string]bool{}
	for _, name := range v.Names {
		switch i := schema.Index(name.Text); {
		case i < 0:
			e := r.UnknownColumn(name, schema)
			if p, err := expr.Compile(name.Text, schema, expr.Options{}); strings.Contains(name.Text, "(") || err == nil && len(p.Columns()) > 0 {
				e.Hint = ComputeFirst(name.Text)
				if computable {
					e.Hint = fmt.Sprintf("give the expression a name: {name: '%s'}", strings.ReplaceAll(name.Text, "'", "''"))
				}
			}
		case seen[name.Text]:
			r.Errorf(name.Pos, "duplicate", "column %q appears twice", name.Text)
		case schema.Columns[i].Type.Nested():
			e := r.Errorf(name.Pos, "type-mismatch", "column %q is %s, which is not comparable and cannot be a key", name.Text, schema.Columns[i].Type.Values())
			e.Hint = nestedKeyHint(schema.Columns[i], computable)
			diagnosis.WithKind(e, diagnosis.NestedKey)
		default:
			k.Columns = append(k.Columns, schema.Columns[i])
			k.Names = append(k.Names, schema.Columns[i].Name)
			k.Indexes = append(k.Indexes, i)
		}
		seen[name.Text] = true
	}
	return k
}

// nestedKeyHint tells how to group by a list, a map or JSON. computable is as for keyOf.
func nestedKeyHint(c columnar.Column, computable bool) string {
	if c.Type.Kind == columnar.JSON { // equal values can have different texts
		return "extract a value from it with map first"
	}
	text := fmt.Sprintf("string(json(%s))", c.Name)
	if computable {
		return fmt.Sprintf("use its text, as in by: {name: '%s'}, or one of its values", text)
	}
	return fmt.Sprintf("use its text, or one of its values: put set: {name: '%s'} before this operator", text)
}

// Layout describes the key for a state layout.
func (k Key) Layout() []statelayout.Column {
	columns := statelayout.Values(k.Columns)
	for i, c := range columns {
		columns[i].Formula = k.formulas[c.Name]
	}
	return columns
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
	} else if hint := undeclared.Reach(schema, name.Text, e.Hint); hint != "" {
		e.Hint = hint
	}
	return diagnosis.With(e, diagnosis.Diagnosis{Kind: diagnosis.UnknownColumn, Name: name.Text})
}

// ComputeFirst is the hint for an expression in place of a column's name.
func ComputeFirst(expression string) string {
	return fmt.Sprintf("only a column can stand here; compute it in an operator before this one: set: {name: '%s'}", strings.ReplaceAll(expression, "'", "''"))
}
