package project

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(unnestSpec)) }

//go:embed unnest.md
var unnestDoc string

var unnestSpec = &operators.Spec{
	Name:    "unnest",
	Summary: "Emits one row for each element of a list, or entry of a map.",
	Doc:     unnestDoc,
	Fields: []spec.Field{
		{Name: "list", Type: spec.Expr, Primary: true, Required: true, Doc: "a list, a map, or json that holds arrays: a column or an expression", Example: "items"},
		{Name: "as", Type: spec.String, Doc: "the name of the element; required for an expression", Example: "item"},
		{Name: "index", Type: spec.String, Doc: "the name of a new column with the element's position, from 0", Example: "i"},
		{Name: "keep_empty", Type: spec.Boolean, Default: "false", Doc: "whether an empty or null list emits one row, whose element and position are null"},
	},
	Example: `lines:
  from: sales
  unnest: items
`,
	Tables: true,
	Plan:   planUnnest,
}

// unnesting is an unnest, planned. The output has the input's columns without those that the element
// replaces, the element's columns at one place among them, and then the index.
type unnesting struct {
	schema    *columnar.Schema
	kept      []bool // by column of the input
	at        int    // the place of the element, among the input's columns
	elem      []columnar.Column
	indexed   bool
	keepEmpty bool
}

func planUnnest(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	program, column, err := compileList(c)
	if err != nil {
		return nil, err
	}
	u, err := newUnnesting(c, program.Type().Elem, column)
	if err != nil {
		return nil, err
	}
	plan := &operators.Plan{
		Output:         u.schema,
		Columns:        [][]string{verb.ColumnsOf(c.Schema, []*expr.Program{program})},
		Through:        []map[string]string{{}},
		Class:          operators.Exact,
		MayFail:        program.MayFail(),
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return &unnest{unnesting: u, eval: verb.NewEvaluator([]*expr.Program{program}), values: verb.NewBuffers(u.elem)}, nil
		},
	}
	for i, name := range c.Schema.Names() {
		if u.kept[i] {
			plan.Through[0][name] = name
		}
	}
	if column < 0 {
		plan.Notes = []operators.Note{verb.Note("list", program)}
	}
	if in.Tables[0] != nil {
		plan.Table = &operators.Table{} // several elements have the row's key
	}
	return plan, nil
}

// compileList returns the program of the list, and its position if it is a column, else -1.
func compileList(c *verb.Reader) (_ *expr.Program, column int, err error) {
	list := c.Get("list")
	text, column := list.Text, c.Schema.Index(list.Text)
	if column >= 0 {
		if t := c.Schema.Columns[column].Type; !t.Nested() {
			e := spec.Errorf(list.Pos, "type-mismatch", "column %q is %s, not a list", text, t)
			if t.Kind == columnar.String {
				e.Hint = fmt.Sprintf(`make it one with split or fromJSON, for instance {list: 'split(%s, " ")', as: word}`, text)
			}
			return nil, 0, e
		}
		text = fmt.Sprintf("$env[%q]", text) // its name need be no identifier
	}
	program, err := verb.Compile(list, text, 0, c.Schema, columnar.List)
	if err == nil && column < 0 && !c.Get("as").Set {
		e := spec.Errorf(list.Pos, "missing-key", "the elements of a computed list need a name")
		e.Hint = fmt.Sprintf("write {list: '%s', as: element}", strings.ReplaceAll(text, "'", "''"))
		return nil, 0, e
	}
	return program, column, err
}

func newUnnesting(c *verb.Reader, elem *columnar.Schema, column int) (*unnesting, error) {
	in := c.Schema
	name := c.Get("as")
	index := c.Get("index")
	if !name.Set {
		name = c.Get("list")
	}
	for _, v := range []spec.Value{name, index} {
		if v.Set && v.Text == "" {
			return nil, spec.Errorf(v.Pos, "name", "a column needs a name")
		}
	}
	u := &unnesting{kept: slices.Repeat([]bool{true}, len(in.Columns)), at: len(in.Columns), indexed: index.Set, keepEmpty: c.Get("keep_empty").Bool}
	for _, i := range append(in.Find(name.Text), column) {
		if i >= 0 {
			u.kept[i], u.at = false, min(u.at, i)
		}
	}
	for _, e := range elem.Columns {
		e.Type.Nullable = e.Type.Nullable || u.keepEmpty
		u.elem = append(u.elem, verb.Within(in.Place(name.Text), e))
	}
	columns := arrange(u, nil, in.Columns, u.elem)
	if u.indexed {
		columns = append(columns, columnar.Member(columnar.Type{Kind: columnar.Int64, Nullable: u.keepEmpty}, in.Place(index.Text)...))
		name = index
	}
	var err error
	if u.schema, err = columnar.NewSchema(columns...); err != nil {
		return nil, spec.Errorf(name.Pos, "duplicate", "%s", err)
	}
	return u, nil
}

// arrange appends the columns of the input and of the element in the order of the output.
func arrange[T any](u *unnesting, dst, input, elem []T) []T {
	dst = append(append(dst, input[:u.at]...), elem...)
	for i := u.at; i < len(input); i++ {
		if u.kept[i] {
			dst = append(dst, input[i])
		}
	}
	return dst
}

// noElement stands for the element of an empty list.
const noElement = -1

type unnest struct {
	verb.NoHooks
	*unnesting
	eval *verb.Evaluator // of the list

	wanted   []string             // see RepeatOnly; nil means all
	copied   []bool               // by column of the input: it is kept and wanted, and has not only nulls in this batch
	nulls    []*columnar.Constant // by column of the input; it stands for those that are not copied
	filled   []arrow.Array        // the batch's copied columns
	rows     []int32              // by element: its input row
	elements []int32
	repeater columnar.Repeater
	values   []*columnar.Buffer // of the elements
	indexes  columnar.Buffer
	arrs     []arrow.Array // of values
	cols     []arrow.Array
}

var _ operator.Repeater = (*unnest)(nil)

// RepeatOnly implements operator.Repeater.
func (u *unnest) RepeatOnly(columns []string) { u.wanted = columns }

func (u *unnest) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := u.eval.Run(b, out)
	if err != nil {
		return err
	}
	lists, size := computed[0].(*array.List), 0
	u.rows, u.elements = u.rows[:0], u.elements[:0]
	u.chooseCopied(b)
	for _, row := range sel {
		from, to := lists.ValueOffsets(int(row))
		if lists.IsNull(int(row)) || from == to {
			if !u.keepEmpty {
				continue
			}
			from, to = noElement, noElement+1
		}
		for each := u.repeatedBytes(row); from < to; from++ {
			u.rows, u.elements = append(u.rows, row), append(u.elements, int32(from))
			if size += each; len(u.rows) < verb.ResultBatch && size < verb.ResultBytes {
				continue
			}
			if err := u.emit(b, lists, out); err != nil {
				return err
			}
			u.rows = u.rows[:0]
			u.elements = u.elements[:0]
			size = 0
		}
	}
	return u.emit(b, lists, out)
}

// chooseCopied finds the columns of a batch whose values must be repeated.
func (u *unnest) chooseCopied(b *columnar.Batch) {
	u.filled, u.copied = u.filled[:0], u.copied[:0]
	for i, c := range b.Cols {
		column := b.Schema.Columns[i]
		if i == len(u.nulls) {
			u.nulls = append(u.nulls, columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull))
		}
		copied := u.kept[i] && c != nil && c.NullN() < c.Len() && (u.wanted == nil || slices.Contains(u.wanted, column.Name))
		u.copied = append(u.copied, copied)
		if copied {
			u.filled = append(u.filled, c)
		}
	}
}

// repeatedBytes returns the size of the values that each element of a row gets a copy of.
func (u *unnest) repeatedBytes(row int32) int {
	size := 8 * (len(u.kept) - len(u.filled))
	for _, c := range u.filled {
		size += columnar.ValueBytes(c, int(row))
	}
	return size
}

// emit sends the elements collected so far.
func (u *unnest) emit(b *columnar.Batch, lists *array.List, out operators.Output) error {
	if len(u.rows) == 0 {
		return nil
	}
	u.arrs = u.arrs[:0]
	for i, column := range columnar.Elements(lists) {
		u.values[i].Reset(u.elem[i].Type)
		u.gather(u.values[i], column)
		u.arrs = append(u.arrs, u.values[i].Array())
	}
	c := u.repeater.Repeat(b, u.rows, u.copied)
	for i, column := range b.Cols {
		if u.kept[i] && column != nil && !u.copied[i] {
			c.Cols[i] = u.nulls[i].Array(c.Rows)
		}
	}
	u.cols = arrange(u.unnesting, u.cols[:0], c.Cols, u.arrs)
	if u.indexed {
		u.cols = append(u.cols, u.positions(lists))
	}
	c.Schema, c.Cols = u.schema, u.cols
	return out.Emit(c)
}

// gather appends the values that the elements have in one of their columns.
func (u *unnest) gather(to *columnar.Buffer, column arrow.Array) {
	for rest := u.elements; ; {
		n := slices.Index(rest, noElement)
		if n < 0 {
			to.Gather(column, rest)
			return
		}
		to.Gather(column, rest[:n])
		to.AppendNull()
		rest = rest[n+1:]
	}
}

// positions returns the position of each element in its list.
func (u *unnest) positions(lists *array.List) arrow.Array {
	u.indexes.Reset(columnar.Type{Kind: columnar.Int64})
	for j, element := range u.elements {
		first, _ := lists.ValueOffsets(int(u.rows[j]))
		if element == noElement {
			u.indexes.AppendNull()
		} else {
			u.indexes.AppendInt64(int64(element) - first)
		}
	}
	return u.indexes.Array()
}
