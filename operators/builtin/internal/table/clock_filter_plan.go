package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// clockPlan is the plan of a filter whose condition calls now().
type clockPlan struct {
	output   *columnar.Schema
	numbered bool // the last column is an ID, which the filter adds
	ofStream bool // the input is a stream, not a table
	bounds   []expr.ClockBound
	others   *expr.Program // the terms without now()

	layout  statelayout.Layout
	options expr.Options
	calls   []operator.Call // see operator.ClockFilter
}

// PlanClockFilter plans a filter whose condition reads the clock.
func PlanClockFilter(in operators.PlanInput, where spec.Value) (*operators.Plan, error) {
	input, table := in.Inputs[0], in.Tables[0]
	opts := verb.Options(where)
	opts.Deterministic, opts.Want = false, columnar.Bool
	whole, err := expr.Compile(where.Text, input, opts)
	if err != nil {
		return nil, verb.WithPosition(where, 0, err)
	}
	p := &clockPlan{output: input, numbered: table == nil || table.Key == nil, ofStream: table == nil, options: opts}
	if p.ofStream {
		if input, err = p.withLateColumns(input, whole.Columns(), operator.LateCallsOf(in.Config)); err != nil {
			return nil, err
		}
	}
	var hashing *operators.Plan
	if p.numbered {
		id := RowID
		for n := 2; input.Find(id) != nil; n++ {
			id = RowID + "_" + strconv.Itoa(n)
		}
		if hashing, err = planHashing(input, id); err != nil {
			return nil, err
		}
		p.output, table = hashing.Output, &operators.Table{Key: []string{id}}
	}
	if p.bounds, p.others, err = expr.CompileBounds(where.Text, p.output, opts); err != nil {
		return nil, verb.WithPosition(where, 0, err)
	}
	if len(p.bounds) > maxBounds {
		return nil, &spec.Error{Pos: where.Pos, Rule: "clock-bound", Hint: "move some to a second filter",
			Msg: fmt.Sprintf("a filter can have at most %d bounds by now(); == counts as two", maxBounds)}
	}
	keeps := "each row until the clock has passed it for good"
	if !slices.ContainsFunc(p.bounds, func(b expr.ClockBound) bool { return !b.Enters }) {
		keeps = "every row, since none leaves by the clock"
	}
	p.layout = p.describe(table.Key, whole.Zone())
	return &operators.Plan{
		Before: hashing, Output: p.output, Through: verb.AllThrough(input), Table: table, Key: [][]string{table.Key},
		Class: operators.Convergent, ReadsClock: true, FollowsTables: p.ofStream, KeepsTraces: true,
		MayFail: p.others.MayFail() || verb.AnyMayFail(p.values()),
		Notes:   []operators.Note{verb.Note("filter", whole)}, Keeps: keeps,
		StateVersion: tableStateVersion, StateLayout: p.layout, ReadsLayout: p.checkEdit,
		New: func() (operators.Operator, error) { return newClockFilter(p), nil },
	}, nil
}

// withLateColumns sets p.calls, and returns the input schema with the late columns made nullable. A late column is one
// that rows stored before an edit may lack. The columns that the condition reads cannot be late, since a row without
// them would leave the result.
func (p *clockPlan) withLateColumns(input *columnar.Schema, read []string, late operator.LateCalls) (*columnar.Schema, error) {
	columns := slices.Clone(input.Columns)
	for i, c := range columns {
		if slices.Contains(read, c.Name) {
			continue
		}
		p.calls = append(p.calls, operator.Call{ID: c.Name, Late: late[c.Name]})
		columns[i].Type.Nullable = c.Type.Nullable || late[c.Name] != ""
	}
	if len(late) == 0 {
		return input, nil
	}
	return columnar.NewSchema(columns...)
}

// Used implements operator.ColumnUser.
func (p *clockPlan) Used(int) []string { return verb.ColumnsOf(p.output, append(p.values(), p.others)) }

func (p *clockPlan) values() (all []*expr.Program) {
	for _, b := range p.bounds {
		all = append(all, b.Value)
	}
	return all
}

// describe returns the state layout.
func (p *clockPlan) describe(key []string, zone string) statelayout.Layout {
	expression := func(e *expr.Program) statelayout.Expression {
		return statelayout.Expression{Text: e.Canonical(), Exact: e.ExactLiterals()}
	}
	input := statelayout.Input{Rows: statelayout.Rows(p.output)}
	if !p.ofStream {
		input.Table, input.TableKey = true, key
	}
	l := statelayout.Layout{Kind: statelayout.ClockFilter, Inputs: []statelayout.Input{input}, Where: expression(p.others), Zone: zone}
	for _, b := range p.bounds {
		l.Bounds = append(l.Bounds, statelayout.ClockBound{Enters: b.Enters, Clock: b.Clock.Canonical(), Shift: b.Shift, Value: expression(b.Value)})
	}
	return l
}

// checkEdit returns an error unless this plan can use state with the layout stored. Only the shifts may differ, and
// they may only have risen: raising a cutoff is the same as letting time pass.
func (p *clockPlan) checkEdit(stored statelayout.Layout) error {
	shifted := stored
	shifted.Bounds = slices.Clone(stored.Bounds)
	for i := range min(len(stored.Bounds), len(p.bounds)) {
		shifted.Bounds[i].Shift = p.bounds[i].Shift
	}
	if !shifted.Equal(p.layout) {
		return errors.New("its condition or the columns of its input have changed, and it holds only the rows that the old version needed")
	}
	for i, b := range p.bounds {
		if b.Shift < stored.Bounds[i].Shift {
			return errors.New("a bound now lies further back, among rows that the clock has already passed")
		}
	}
	return nil
}
