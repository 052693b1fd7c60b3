package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxAnswerBytes bounds what the calls in flight hold. The verb lookup allows as much.
const maxAnswerBytes = 16 << 20

// Lookup returns a verb that adds the result of fn to each row, as millrace.Lookup describes. It fails for an
// unsupported type.
func Lookup[In, Out any](name, summary string, fn func(context.Context, In) (Out, error)) (_ *operators.Spec, err error) {
	l := &lookupFunc[In, Out]{name: name, fn: fn}
	if fn == nil {
		return nil, errors.New("the function is nil")
	}
	if l.in, err = bind.Of[In](); err != nil {
		return nil, fmt.Errorf("its argument: %w", err)
	}
	if l.out, err = bind.Of[Out](); err != nil {
		return nil, fmt.Errorf("its result: %w", err)
	}
	if len(l.out.Schema().Columns) == 0 {
		return nil, errors.New("its result has no field to add")
	}
	with := spec.Field{Name: "with", Type: spec.ExprMap, Doc: "argument: expression; an argument that is left out reads the column of its name"}
	if l.in.Single() {
		with = spec.Field{Name: "with", Type: spec.Expr, Primary: true, Required: true, Doc: "the argument"}
	}
	return &operators.Spec{
		Name: name, Summary: summary, Tables: true, Fields: append([]spec.Field{with}, lookup.Fields...), Plan: l.plan,
		Doc: fmt.Sprintf("Calls a function of this program with `%s`, and adds `%s` to the row.", l.in.Schema(), l.answer()),
	}, nil
}

type lookupFunc[In, Out any] struct {
	name string
	fn   func(context.Context, In) (Out, error)
	in   *bind.Row[In]
	out  *bind.Row[Out]
}

// answer returns the added columns. A single value is named after the verb.
func (l *lookupFunc[In, Out]) answer() *columnar.Schema {
	if !l.out.Single() {
		return l.out.Schema()
	}
	return &columnar.Schema{Columns: []columnar.Column{{Name: l.name, Type: l.out.Schema().Columns[0].Type}}}
}

func (l *lookupFunc[In, Out]) plan(in operators.PlanInput) (*operators.Plan, error) {
	with, columns := in.Config.Get("with"), slices.Clone(l.in.Schema().Columns)
	for _, e := range with.Map {
		if names := l.in.Schema().Names(); !slices.Contains(names, e.Key) {
			err := spec.Errorf(e.Pos, "unknown-key", "%s has no argument %s", l.name, e.Key)
			err.Hint = "it takes " + strings.Join(names, ", ")
			return nil, err
		}
	}
	s := lookup.Service{Answer: l.answer()}
	for i := range columns {
		arg, err := l.argument(i, in)
		if err != nil {
			return nil, err
		}
		s.Args, columns[i].Type = append(s.Args, arg), arg.Type()
	}
	given, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, err
	}
	match, err := l.in.Match(given)
	if err != nil {
		return nil, spec.Errorf(in.Config.Pos, "type-mismatch", "%s: %s", l.name, err)
	}
	s.Connect = func(string, int) (lookup.Client, error) {
		return lookup.Client{Request: func(args []arrow.Array, row int) (lookup.Call, error) { return l.request(match, args, row) }}, nil
	}
	plan, err := lookup.Plan(in, s)
	if err != nil {
		return nil, err
	}
	plan.Warnings = append(plan.Warnings, bind.Warn(in.Config.Pos, l.name, l.in.ReadWarnings(in.Inputs[0]), l.out.Warnings())...)
	return plan, nil
}

// argument returns the expression that `with` gives for a column of In, or else the input's column of that name.
func (l *lookupFunc[In, Out]) argument(column int, in operators.PlanInput) (arg lookup.Arg, err error) {
	c := l.in.Schema().Columns[column]
	v, input := in.Config.Get("with"), in.Inputs[0]
	at := slices.IndexFunc(v.Map, func(e spec.Entry) bool { return e.Key == c.Name })
	found := l.in.Find(column, input)
	switch {
	case l.in.Single():
	case at >= 0:
		v = v.Map[at].Value
	case found >= 0:
		v = spec.Value{Pos: in.Config.Pos, Text: fmt.Sprintf("$env[%q]", input.Columns[found].Name)}
	default:
		err := spec.Errorf(in.Config.Pos, "unknown-column", "%s needs a column %q", l.name, c.Name)
		err.Hint = fmt.Sprintf("give its value as with: {%s: EXPRESSION}", c.Name)
		return arg, err
	}
	arg.Required = !c.Type.Nullable
	arg.Program, err = lookup.Compile(v, v.Text, input)
	return arg, err
}

func (l *lookupFunc[In, Out]) request(match *bind.Match[In], args []arrow.Array, row int) (lookup.Call, error) {
	var arg In
	reader := match.Reader()
	reader.Reset(args)
	if err := reader.Read(row, &arg); err != nil {
		return nil, err
	}
	return func(ctx context.Context) (lookup.Answer, error) {
		result, err := l.fn(ctx, arg)
		if err != nil {
			return nil, err
		}
		w := l.out.Writer()
		if err := w.Append(&result); err != nil {
			return nil, permanent.Mark(fmt.Errorf("the result: %w", err))
		}
		answer := lookup.NewAnswer(w.Buffers())
		if len(answer) > maxAnswerBytes {
			return nil, permanent.Mark(fmt.Errorf("the result takes more than %d MiB", maxAnswerBytes>>20))
		}
		return answer, nil
	}, nil
}
