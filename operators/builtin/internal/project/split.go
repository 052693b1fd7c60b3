package project

import (
	_ "embed"
	"regexp"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(splitSpec)) }

// restPort takes the rows for which no condition is true.
const restPort = "rest"

var portName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`)

//go:embed split.md
var splitDoc string

var splitSpec = &operators.Spec{
	Name:    "split",
	Summary: "Routes rows to side outputs by condition.",
	Doc:     splitDoc,
	Fields: []spec.Field{
		{Name: "ports", Type: spec.ExprMap, Primary: true, Required: true, Doc: "side output: condition", Example: `{large: amount >= 1000, small: amount < 10}`},
	},
	Example: `by_size:
  from: sales
  split: {large: amount >= 1000, small: amount < 10}
`,
	Tables: true,
	Plan:   planSplit,
}

func planSplit(in operators.PlanInput) (*operators.Plan, error) {
	c, schema := verb.Read(in), in.Inputs[0]
	entries := c.Get("ports")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "split needs at least one condition")
	}
	plan := &operators.Plan{
		Output: schema, OnlyPorts: true, Ports: map[string]*columnar.Schema{restPort: schema},
		PassesThrough: true, InPlace: true, Class: operators.Exact, KeepsEventTime: true,
		KeepsTraces: true,
	}
	var programs []*expr.Program
	var names []string
	var tombstones []tombstoneCondition
	for _, e := range entries.Map {
		switch {
		case slices.Contains([]string{restPort, "late", "errors"}, e.Key):
			c.Errorf(e.Pos, "name", "%s is reserved for a built-in side output", e.Key).Hint = "choose another name"
		case !portName.MatchString(e.Key):
			c.Errorf(e.Pos, "name", "%q cannot be the name of a side output", e.Key).Hint = "use letters, digits, _ and -, beginning with a letter"
		case plan.Ports[e.Key] != nil:
			c.Errorf(e.Pos, "duplicate", "side output %q appears twice", e.Key)
		}
		p := c.Compile(e.Value, columnar.Bool)
		if p == nil {
			continue
		}
		programs, names = append(programs, p), append(names, e.Key)
		tombstones = append(tombstones, newTombstoneCondition(e.Value, schema))
		plan.Ports[e.Key] = schema
		plan.Notes = append(plan.Notes, verb.Note(e.Key, p))
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	plan.Columns = [][]string{verb.ColumnsOf(schema, programs)}
	plan.MayFail = verb.AnyMayFail(programs)
	plan.New = func() (operators.Operator, error) {
		s := &splitter{names: names, tombstones: slices.Clone(tombstones)}
		for _, p := range programs {
			s.evals = append(s.evals, p.New())
		}
		return s, nil
	}
	return plan, nil
}

// splitter evaluates each condition on the rows that no earlier condition took.
type splitter struct {
	verb.NoHooks
	names      []string
	evals      []*expr.Eval
	tombstones []tombstoneCondition

	taken []int32
	rest  [2][]int32 // rows remaining after this condition and after the previous one
}

func (s *splitter) Process(_ int, b *columnar.Batch, out operators.Output) error {
	for i, eval := range s.evals {
		taken, errs, err := eval.Filter(b, s.taken)
		if err != nil {
			return err
		}
		s.taken = taken
		if errs != nil {
			for _, e := range errs.List {
				out.RowError(b, e.Row, e.Err)
			}
		}
		if len(taken) == 0 && errs.Len() == 0 {
			continue
		}
		rest := s.rest[i%2][:0]
		next, failed := taken, 0
		for row := range b.Selected() {
			switch {
			case len(next) > 0 && next[0] == row:
				next = next[1:]
			case failed < errs.Len() && errs.List[failed].Row == row:
				failed++
			default:
				rest = append(rest, row)
			}
		}
		s.rest[i%2] = rest
		if len(taken) > 0 {
			if err := out.EmitTo(s.names[i], b.Select(taken)); err != nil {
				return err
			}
		}
		if len(rest) == 0 {
			return nil
		}
		b = b.Select(rest)
	}
	if b.Len() == 0 {
		return nil
	}
	return out.EmitTo(restPort, b)
}

var _ operator.TombstoneSelector = (*splitter)(nil)
