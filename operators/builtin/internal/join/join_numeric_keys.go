package join

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// Rows are routed and matched by the bytes of their `on` values. So if `on` compares two different numeric types, a
// stage upstream of the join converts one side. The stage never rounds: different values stay different, and a table
// keeps its key.

// inexactPolicy is what a converting stage does with a value that the target type cannot hold exactly. Such a value
// matches nothing.
type inexactPolicy int

const (
	dropInexact inexactPolicy = iota // drop the row, which the join would not emit
	failInexact                      // fail the row, which the join would emit with a wrong value
	nullInexact                      // convert to null in an added column; the row keeps its original column
)

func isNumber(t columnar.Type) bool {
	return t.Kind == columnar.Int64 || t.Kind == columnar.Decimal || t.Kind == columnar.Float64
}

// precedence orders numeric types as arithmetic does, except that int64 holds every decimal(0).
func precedence(t columnar.Type) int {
	switch t.Kind {
	case columnar.Float64:
		return 2*columnar.DecimalDigits + 1
	case columnar.Decimal:
		return 2 * int(t.Scale)
	}
	return 1
}

// withEqualTypes plans a join of two streams or of two tables. It adds the stages that give both sides' `on` columns
// equal types, and calls planEqual with the converted inputs.
func withEqualTypes(in operators.PlanInput, planEqual func(operators.PlanInput) (*operators.Plan, error)) (*operators.Plan, error) {
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	keep := c.Get("keep").Text
	policy := dropInexact
	if c.Err() != nil {
		return planEqual(in) // planEqual reports these errors along with its own
	}
	if keep == keepFull {
		policy = failInexact
	}
	common := slices.Clone(on[0].Columns)
	for i, r := range on[1].Columns {
		if keep == keepRight || keep == keepFull && precedence(r.Type) > precedence(common[i].Type) {
			common[i] = r
		}
	}
	stages := make([]*operators.Plan, 2)
	for input := range stages {
		var err error
		if stages[input], err = convertKey(&in, input, &on[input], common, policy); err != nil {
			return nil, err
		}
	}
	plan, err := planEqual(in)
	if err == nil {
		plan.BeforeEach = stages
	}
	return plan, err
}

// withStreamTypes returns a copy of in, in which the table's `on` columns have the stream's types, since results take
// those columns from the stream. The table's rows are never converted: a delete from the source must name its key as it
// was read.
func withStreamTypes(in operators.PlanInput, on [2]verb.Key, stream int) operators.PlanInput {
	columns := slices.Clone(in.Inputs[1-stream].Columns)
	for i, at := range on[1-stream].Indexes {
		if t := on[stream].Columns[i].Type; !t.SameValues(columns[at].Type) {
			columns[at].Type = t
		}
	}
	in.Inputs = slices.Clone(in.Inputs)
	in.Inputs[1-stream], _ = columnar.NewSchema(columns...) // the names are the same
	return in
}

// convertKey plans the stage that converts the key columns of an input to the types of the columns like. It updates in
// and key to describe the stage's output. It returns nil if the key already has those types.
func convertKey(in *operators.PlanInput, input int, key *verb.Key, like []columnar.Column, policy inexactPolicy) (*operators.Plan, error) {
	columns := slices.Clone(in.Inputs[input].Columns)
	stage := &operators.Plan{
		Columns: [][]string{{}}, Through: verb.AllThrough(in.Inputs[input]), Table: in.Tables[input],
		InPlace: true, MayFail: policy == failInexact, KeepsEventTime: true, KeepsTraces: true,
	}
	var all []conversion
	for i, from := range key.Columns {
		to := from
		if to.Type = like[i].Type; to.Type.SameValues(from.Type) {
			continue
		}
		c, err := planConversion(from, to.Type)
		if err != nil {
			return nil, err
		}
		c.from = key.Indexes[i]
		c.to = key.Indexes[i]
		to.Type.Nullable = from.Type.Nullable || policy == nullInexact
		text := from.Name + " as " + to.Type.Values()
		if policy == nullInexact {
			to = columnar.Column{Name: text, Type: to.Type}
			c.to, columns = len(columns), append(columns, to)
		} else {
			columns[c.to] = to
			delete(stage.Through[0], from.Name)
		}
		key.Columns[i] = to
		key.Names[i] = to.Name
		key.Indexes[i] = c.to
		all, stage.Columns[0] = append(all, c), append(stage.Columns[0], from.Name)
		stage.Notes = append(stage.Notes, operators.Note{Name: "on", Text: text, Mode: string(c.program.Mode()), Zone: "UTC"})
	}
	if all == nil {
		return nil, nil
	}
	output, err := columnar.NewSchema(columns...)
	in.Inputs = slices.Clone(in.Inputs)
	stage.Output, in.Inputs[input] = output, output
	stage.New = func() (operators.Operator, error) { return newConverter(output, all, policy), nil }
	return stage, err
}

// conversion converts one column.
type conversion struct {
	from, to int              // the column in the stage's input and output
	argument *columnar.Schema // the input of program: the column from alone
	program  *expr.Program    // returns null if converting would change the value
	inexact  error
}

func planConversion(from columnar.Column, to columnar.Type) (c conversion, err error) {
	if c.argument, err = columnar.NewSchema(columnar.Column{Name: "x", Type: from.Type}); err != nil {
		return c, err
	}
	there := castText("x", to)
	c.program, err = expr.Compile(fmt.Sprintf("try(%s == x ? %s : nil)", castText(there, from.Type), there), c.argument, expr.Options{Deterministic: true})
	c.inexact = fmt.Errorf("%s does not fit %s, its type in a join with keep: full; give both sides a type that holds it, with set", from.Name, to.Values())
	return c, err
}

// castText returns an expression that converts the expression text to a numeric type.
func castText(text string, to columnar.Type) string {
	if to.Kind == columnar.Decimal {
		return fmt.Sprintf("decimal(%s, %d)", text, to.Scale)
	}
	return conversions[to.Kind] + "(" + text + ")"
}

// converter runs the stage of convertKey.
type converter struct {
	verb.NoHooks
	schema      *columnar.Schema
	conversions []conversion
	evals       []*expr.Eval // parallel to conversions
	policy      inexactPolicy

	cols  []arrow.Array
	sel   []int32
	batch columnar.Batch
}

func newConverter(schema *columnar.Schema, all []conversion, policy inexactPolicy) *converter {
	v := &converter{schema: schema, conversions: all, policy: policy, cols: make([]arrow.Array, len(schema.Columns))}
	for _, c := range all {
		v.evals = append(v.evals, c.program.New())
	}
	return v
}

func (v *converter) Process(_ int, b *columnar.Batch, out operators.Output) (err error) {
	copy(v.cols, b.Cols)
	v.sel = slices.AppendSeq(v.sel[:0], b.Selected())
	for i, c := range v.conversions {
		v.batch = columnar.Batch{Schema: c.argument, Cols: b.Cols[c.from : c.from+1], Rows: b.Rows, Sel: b.Sel}
		if v.cols[c.to], _, err = v.evals[i].Run(&v.batch); err != nil {
			return err
		}
		if v.policy == nullInexact {
			continue
		}
		v.sel = slices.DeleteFunc(v.sel, func(row int32) bool {
			inexact := v.cols[c.to].IsNull(int(row)) && b.Cols[c.from].IsValid(int(row))
			if inexact && v.policy == failInexact {
				out.RowError(b, row, c.inexact)
			}
			return inexact
		})
	}
	if len(v.sel) == 0 {
		return nil
	}
	v.batch = *b
	if len(v.sel) < b.Len() {
		v.batch = *b.Select(v.sel)
	}
	v.batch.Schema, v.batch.Cols = v.schema, v.cols
	return out.Emit(&v.batch)
}
