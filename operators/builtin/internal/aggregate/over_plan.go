package aggregate

import (
	_ "embed"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

func init() { operators.Register(naming.Builtin(overSpec)) }

const overVersion = 1

//go:embed over.md
var overDoc string

var overSpec = &operators.Spec{
	Name:    "over",
	Summary: "Adds to each row values from the other rows of its key, as SQL's window functions do, and gives a table.",
	Doc:     overDoc,
	Tables:  true,
	Fields: []spec.Field{
		verb.By("the columns that divide the rows into partitions; without them all rows form one", "[city]"),
		{Name: "order", Type: spec.Names, Doc: "the sort expressions, each optionally followed by `desc` and by `nulls first`", Example: "[amount desc, at]"},
		{Name: "frame", Type: spec.Mapping, Fields: frameFields, Example: "{from: -6}",
			Doc: "the rows that a function reads for each row; by default from the partition's first row to the row's last peer"},
		{Name: "compute", Type: spec.ExprMap, Required: true, Doc: "column name: a function, or an expression around some", Example: "{place: rank(), so_far: sum(amount)}"},
	},
	Example: `ranked:
  from: sales
  over: {by: [city], order: amount desc, compute: {place: rank(), so_far: sum(amount)}}
`,
	Plan: planOver,
}

// overPlan is the plan of the verb over.
type overPlan struct {
	input, output *columnar.Schema
	ofTable       bool
	numbered      bool  // the input has no key, so the output ends with an ID
	identity      []int // if not numbered: the columns that tell the rows of a partition apart
	order         *verb.Order
	anyOrder      bool // the results do not depend on the order of a partition's rows
	frame         frame
	compute       *computation
}

func planOver(in operators.PlanInput) (*operators.Plan, error) {
	r := verb.Read(in)
	by := r.Key("by")
	p := &overPlan{input: r.Schema, ofTable: in.Tables[0] != nil, order: r.Order("order")}
	p.planCalls(r, by)
	if err := r.Err(); err != nil {
		return nil, err
	}
	p.output = trailingSchema(r, p.compute)
	if err := r.Err(); err != nil {
		return nil, err
	}
	key, err := p.planKey(r, by, in.Tables[0])
	if err != nil {
		return nil, err
	}
	return p.compute.withEntryStage(r, by.Attach(&operators.Plan{
		Output: p.output, Through: verb.AllThrough(p.input), Table: &operators.Table{Key: key},
		Class: operators.Convergent, Key: [][]string{by.Names}, FollowsTables: !p.ofTable,
		MayFail:      p.compute.mayFail || verb.AnyMayFail(p.programs()),
		StateVersion: overVersion, StateLayout: p.layout(by),
		Keeps: "every row, with its results", Notes: slices.Concat(p.order.Notes, p.compute.explained),
		Warnings: p.compute.warnings, KeepsTraces: true,
		Final: p.final,
		New:   func() (operators.Operator, error) { return newOver(p), nil },
	}))
}

// planCalls reads `compute` and `frame`.
func (p *overPlan) planCalls(r *verb.Reader, by verb.Key) {
	list := r.Get("compute")
	if len(list.Map) == 0 {
		r.Errorf(list.Pos, "empty", "compute needs at least one column, for instance {n: row_number()}")
		return
	}
	if r.Err() == nil {
		p.frame = planFrame(r, p.order, list.Map[0].Value.Zone)
	}
	c := &computation{input: r.Schema, key: verb.Kinds(by.Columns), forOver: true, maxElements: statestore.OperatorSpaces}
	c.addEntries(r, list)
	c.assignState()
	for i, k := range c.calls {
		c.descriptions[i].Tried = k.tried // try() changes the stored results
		if p.frame.mayBeEmpty() && !k.plan.Counts && !isPositional(k.function) {
			c.columns[i].Type.Nullable = true
		}
	}
	p.compute = c
	p.anyOrder = len(p.order.Programs) == 0 && p.frame.from.unit != rowsUnit && p.frame.to.unit != rowsUnit && !slices.ContainsFunc(c.calls, readsOrder)
}

// readsOrder reports whether a call's result may depend on the order of the rows in its frame. The rows of a table come
// in any order, so a built-in function that accepts them reads no order, except through positions.
func readsOrder(k call) bool {
	return k.plan.Positions || k.plan.Custom || !k.plan.Retractable && k.plan.OverTable == nil
}

// planKey returns the key of the result, and adds an ID to the output if that needs one.
func (p *overPlan) planKey(r *verb.Reader, by verb.Key, input *operators.Table) (key []string, err error) {
	if input != nil && input.Key != nil {
		for _, name := range input.Key {
			if !slices.Contains(by.Names, name) {
				p.identity = append(p.identity, p.input.Index(name))
			}
		}
		return input.Key, nil
	}
	if p.input.Find(table.RowID) != nil || slices.ContainsFunc(r.Get("compute").Map, func(e spec.Entry) bool { return e.Key == table.RowID }) {
		r.Errorf(r.Pos, "duplicate", "the input has no key, so over adds a column %q, which already exists", table.RowID).Hint = "rename it, or put table: {row_id: NAME} before this operator"
		return nil, r.Err()
	}
	p.numbered = true
	p.output, err = columnar.NewSchema(append(slices.Clone(p.output.Columns), columnar.Column{Name: table.RowID, Type: integerType})...)
	return append(slices.Clone(by.Names), table.RowID), err
}

// programs returns the programs of the calls' arguments, followed by the programs of `order`.
func (p *overPlan) programs() []*expr.Program {
	return slices.Concat(p.compute.programs, p.order.Programs)
}

// Used implements operator.ColumnUser.
func (p *overPlan) Used(int) []string { return verb.ColumnsOf(p.input, p.programs()) }

func (p *overPlan) layout(by verb.Key) statelayout.Layout {
	var identity []string
	for _, c := range p.identity {
		identity = append(identity, p.input.Columns[c].Name)
	}
	if p.numbered {
		identity = []string{table.RowID}
	}
	order := slices.Clone(p.order.Layout)
	for i, program := range p.order.Programs {
		order[i].Zone = program.Zone()
	}
	return p.compute.withCalls(statelayout.Layout{
		Kind: statelayout.Over, Order: order, Window: p.frame.layout(),
		Inputs: []statelayout.Input{{Key: by.Layout(), Rows: statelayout.Rows(p.input), Table: p.ofTable, TableKey: identity}},
	})
}
