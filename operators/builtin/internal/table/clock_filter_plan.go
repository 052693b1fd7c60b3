package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// These are parts of the text of a clockFilter's state layout.
const (
	clockStreamPrefix = "rows by the clock of a stream "
	shiftsPrefix      = " shifted by "
)

// clockPlan is the plan of a filter whose condition calls now().
type clockPlan struct {
	output   *columnar.Schema
	numbered bool // the last column is an ID, which the filter adds
	ofStream bool // the input is a stream, not a table
	bounds   []expr.ClockBound
	others   *expr.Program // the terms without now()

	stateLayout string
	options     expr.Options
	calls       []operator.Call // see operator.ClockFilter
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
	layout := p.layout(table.Key, whole.Zone())
	p.stateLayout = layout + p.shifts()
	return &operators.Plan{
		Before: hashing, Output: p.output, Through: verb.AllThrough(input), Table: table, Key: [][]string{table.Key},
		Class: operators.Convergent, ReadsClock: true, FollowsTables: p.ofStream, KeepsTraces: true,
		MayFail: p.others.MayFail() || verb.AnyMayFail(p.values()),
		Notes:   []operators.Note{verb.Note("filter", whole)}, Keeps: keeps,
		StateVersion: tableStateVersion, StateLayout: p.stateLayout,
		ReadsLayout: func(stored string) error { return p.checkEdit(layout, stored) },
		New:         func() (operators.Operator, error) { return newClockFilter(p), nil },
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

// layout returns the text of the state layout, without the bounds' shifts, which follow it.
func (p *clockPlan) layout(key []string, zone string) string {
	words := []string{clockStreamPrefix + p.output.String()}
	if !p.ofStream {
		words[0] = fmt.Sprintf("rows by the clock of a table %s by {%s}", p.output, strings.Join(key, ", "))
	}
	words = append(words, "where", p.others.Canonical()+verb.Exactness(p.others))
	for _, b := range p.bounds {
		when := "until"
		if b.Enters {
			when = "once"
		}
		words = append(words, when, b.Clock.Canonical(), "passes", b.Value.Canonical()+verb.Exactness(b.Value))
	}
	if zone != "" {
		words = append(words, "in", zone)
	}
	return strings.Join(words, " ") + shiftsPrefix
}

func (p *clockPlan) shifts() string {
	var all []string
	for _, b := range p.bounds {
		all = append(all, strconv.FormatInt(b.Shift, 10))
	}
	return strings.Join(all, ", ")
}

// checkEdit returns an error unless this plan can use state with the layout stored. Only the shifts may differ, and
// they may only have risen: raising a cutoff is the same as letting time pass.
func (p *clockPlan) checkEdit(layout, stored string) error {
	text, same := strings.CutPrefix(stored, layout)
	shifts := strings.Split(text, ", ")
	if !same || len(shifts) != len(p.bounds) {
		return errors.New("its condition or the columns of its input have changed, and it holds only the rows that the old version needed")
	}
	for i, b := range p.bounds {
		if was, err := strconv.ParseInt(shifts[i], 10, 64); err != nil || b.Shift < was {
			return errors.New("a bound now lies further back, among rows that the clock has already passed")
		}
	}
	return nil
}
