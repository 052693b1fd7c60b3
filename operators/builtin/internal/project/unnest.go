package project

import (
	_ "embed"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(unnestSpec) }

//go:embed unnest.md
var unnestDoc string

var unnestSpec = &operators.Spec{
	Name:    "unnest",
	Summary: "Emits one row for each element of a list.",
	Doc:     unnestDoc,
	Fields: []spec.Field{
		{Name: "list", Type: spec.String, Primary: true, Required: true, Doc: "a list column, or a json column that holds arrays", Example: "items"},
	},
	Example: `lines:
  from: sales
  unnest: items
`,
	Tables: true,
	Plan:   planUnnest,
}

func planUnnest(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	schema, name := c.Schema, c.Get("list")
	at := schema.Index(name.Text)
	if at < 0 {
		e := c.UnknownColumn(name, schema)
		if _, err := expr.Compile(name.Text, schema, expr.Options{Want: columnar.List}); err == nil {
			e.Hint = verb.ComputeFirst(name.Text)
		}
		return nil, e
	}
	list := schema.Columns[at]
	if !list.Type.Nested() {
		e := spec.Errorf(name.Pos, "type-mismatch", "column %q is %s, not a list", name.Text, list.Type)
		if list.Type.Kind == columnar.String {
			e.Hint = "make it one with split or fromJSON in a set before this operator"
		}
		return nil, e
	}
	program, err := expr.Compile(fmt.Sprintf("$env[%q]", list.Name), schema, expr.Options{Want: columnar.List})
	if err != nil {
		return nil, spec.Errorf(name.Pos, "expression", "%s", err)
	}
	elem := program.Type().Elem
	path := list.Path()
	if path == nil {
		path = []string{list.Name}
	}
	var columns []columnar.Column
	through := map[string]string{}
	for i, c := range schema.Columns {
		if i != at {
			columns, through[c.Name] = append(columns, c), c.Name
			continue
		}
		for _, e := range elem.Columns {
			member := e.Path()
			if member == nil && e.Name != "" {
				member = []string{e.Name}
			}
			columns = append(columns, columnar.Member(e.Type, append(slices.Clone(path), member...)...))
		}
	}
	output, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, spec.Errorf(name.Pos, "duplicate", "%s", err)
	}
	var table *operators.Table
	if in.Tables[0] != nil {
		table = &operators.Table{} // several elements have the row's key
	}
	return &operators.Plan{
		Output:         output,
		Table:          table,
		Columns:        [][]string{{list.Name}},
		Through:        []map[string]string{through},
		Class:          operators.Exact,
		MayFail:        program.MayFail(),
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			with := slices.Repeat([]bool{true}, len(schema.Columns))
			with[at] = false
			return &unnest{schema: output, list: at, elem: elem, with: with, eval: verb.NewEvaluator([]*expr.Program{program})}, nil
		},
	}, nil
}

type unnest struct {
	verb.NoHooks
	schema *columnar.Schema
	list   int
	elem   *columnar.Schema
	with   []bool // by column of the input: all but the list

	eval *verb.Evaluator // of the list

	rows     []int32 // by element: its input row
	elements []int32
	repeater columnar.Repeater
	values   []*columnar.Buffer // of the elements
	cols     []arrow.Array
}

func (u *unnest) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := u.eval.Run(b, out)
	if err != nil {
		return err
	}
	lists, size := computed[0].(*array.List), 0
	u.rows, u.elements = u.rows[:0], u.elements[:0]
	for _, row := range sel {
		if lists.IsNull(int(row)) {
			continue
		}
		each := u.repeatedBytes(b, row)
		for from, to := lists.ValueOffsets(int(row)); from < to; from++ {
			u.rows, u.elements = append(u.rows, row), append(u.elements, int32(from))
			if size += each; len(u.rows) < verb.ResultBatch && size < verb.ResultBytes {
				continue
			}
			if err := u.emit(b, lists, out); err != nil {
				return err
			}
			u.rows, u.elements, size = u.rows[:0], u.elements[:0], 0
		}
	}
	return u.emit(b, lists, out)
}

// repeatedBytes returns the size of the values that each element of a row gets a copy of.
func (u *unnest) repeatedBytes(b *columnar.Batch, row int32) (size int) {
	for i, c := range b.Cols {
		if u.with[i] && c != nil {
			size += columnar.ValueBytes(c, int(row))
		}
	}
	return size
}

// emit sends the elements collected so far.
func (u *unnest) emit(b *columnar.Batch, lists *array.List, out operators.Output) error {
	if len(u.rows) == 0 {
		return nil
	}
	c := u.repeater.Repeat(b, u.rows, u.with)
	u.cols = append(u.cols[:0], c.Cols[:u.list]...)
	for i, column := range columnar.Elements(lists) {
		if i == len(u.values) {
			u.values = append(u.values, &columnar.Buffer{})
		}
		u.values[i].Reset(u.elem.Columns[i].Type)
		u.values[i].Gather(column, u.elements)
		u.cols = append(u.cols, u.values[i].Array())
	}
	u.cols = append(u.cols, c.Cols[u.list+1:]...)
	c.Schema, c.Cols = u.schema, u.cols
	return out.Emit(c)
}
