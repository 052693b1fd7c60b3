package builtin

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(unnestSpec) }

var unnestSpec = &operators.Spec{
	Name:    "unnest",
	Summary: "Emits one row for each element of a list.",
	Doc: `The element replaces the list: ` + "`items: [{sku: string, price: float64}]`" + ` becomes ` + "`items.sku`" + ` and ` + "`items.price`" + `, and
` + "`tags: [string]`" + ` becomes a string column ` + "`tags`" + `. The other columns and the event time are copied from the input row. An
empty or null list emits nothing.

Unnesting a table gives a table without a key: aggregate it, or give it a key with ` + "`table`" + `.`,
	Fields: []spec.Field{
		{Name: "list", Type: spec.String, Primary: true, Required: true, Doc: "the list column", Example: "items"},
	},
	Example: `lines:
  from: sales
  unnest: items
`,
	Tables: true,
	Plan:   planUnnest,
}

func planUnnest(in operators.PlanInput) (*operators.Plan, error) {
	schema, name := in.Inputs[0], in.Config.Get("list")
	at := schema.Index(name.Text)
	if at < 0 {
		return nil, unknownColumn(name, schema)
	}
	list := schema.Columns[at]
	if list.Type.Kind != columnar.List {
		e := spec.Errorf(name.Pos, "type-mismatch", "column %q is %s, not a list", name.Text, list.Type)
		if list.Type.Kind == columnar.JSON {
			e.Hint = "declare its element type, such as " + name.Text + ": [{sku: string, qty: int64}]"
		}
		return nil, e
	}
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
		for _, e := range list.Type.Elem.Columns {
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
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			with := slices.Repeat([]bool{true}, len(schema.Columns))
			with[at] = false
			return &unnest{schema: output, list: at, elem: list.Type.Elem, with: with}, nil
		},
	}, nil
}

type unnest struct {
	noHooks
	schema *columnar.Schema
	list   int
	elem   *columnar.Schema
	with   []bool // by column of the input: all but the list

	rows     []int32 // by element: its input row
	elements []int32
	repeater columnar.Repeater
	values   []*columnar.Buffer // of the elements
	cols     []arrow.Array
}

func (u *unnest) Process(_ int, b *columnar.Batch, out operators.Output) error {
	lists := b.Cols[u.list].(*array.List)
	u.rows, u.elements = u.rows[:0], u.elements[:0]
	for row := range b.Selected() {
		if lists.IsNull(int(row)) {
			continue
		}
		from, to := lists.ValueOffsets(int(row))
		for ; from < to; from++ {
			u.rows, u.elements = append(u.rows, row), append(u.elements, int32(from))
		}
	}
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
