package aggregate

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// The neighbor functions return a value from another row of the same key. They are relative to a row, so only trailing
// windows and the verb over have them.
var (
	previousFunction = &aggfunc.Function{Name: "previous"}
	nextFunction     = &aggfunc.Function{Name: "next"}
)

// maxDistance limits how many rows away a neighbor can be. The cost of each row grows with it.
const maxDistance = 1000

// function finds a function of `compute` by name. A function that the user's program registers takes precedence.
func function(name string) (*aggfunc.Function, bool) {
	f, ok := aggfunc.Lookup(name)
	if isOwnScalar(name) && (!ok || slices.Contains(aggfunc.Builtins, f) && !naming.Reserved(naming.Aggregate, name)) {
		return nil, false
	}
	if ok {
		return f, true
	}
	for f := range positionals {
		if f.Name == name {
			return f, true
		}
	}
	return nil, false
}

func isNeighbor(f *aggfunc.Function) bool { return f == previousFunction || f == nextFunction }

// addNeighbor plans a call of previous() or next() in an aggregate.
func (c *computation) addNeighbor(f *aggfunc.Function, e spec.Entry, parsed *expr.Call, schema *columnar.Schema) error {
	v := e.Value
	k := call{function: f, pos: v.At(parsed.From), by: -1}
	var err error
	if k.distance, err = distance(parsed, v); err != nil {
		return err
	}
	arg := parsed.Args[0]
	p, err := expr.Compile(arg.Text, schema, verb.ObjectOptions(v))
	if err != nil {
		return verb.WithPosition(v, arg.From, err)
	}
	result := p.Type()
	description := statelayout.Call{Function: f.Name, Args: []statelayout.Argument{{Text: p.Canonical(), Type: result.Values()}, {Text: strconv.Itoa(k.distance)}}}
	result.Nullable = true
	if where := parsed.Where; where.Text != "" {
		if f == nextFunction {
			return spec.Errorf(v.At(where.From), "arguments", "next takes no condition; filter the rows first")
		}
		if _, err := verb.Compile(v, where.Text, where.From, schema, columnar.Bool); err != nil {
			return err
		}
		counts, err := verb.Compile(v, fmt.Sprintf("(%s) ? true : nil", where.Text), 0, schema, columnar.Invalid)
		if err == nil {
			counts, err = c.nullOnFailure(counts, parsed, v, schema)
		}
		if err != nil {
			return err
		}
		if p, err = expr.Compile(fmt.Sprintf("(%s) ? (%s) : nil", where.Text, arg.Text), schema, verb.ObjectOptions(v)); err != nil {
			return verb.WithPosition(v, 0, err)
		}
		k.by, description.Where = c.program(counts, shown("", parsed)), verb.Unspaced(where.Text)
	}
	if p, err = c.nullOnFailure(p, parsed, v, schema); err != nil {
		return err
	}
	c.triedArguments = nil // the result comes from one row, so failures in other rows are not counted
	k.arg, k.plan = c.program(p, shown(arg.Text, parsed)), aggfunc.PlanPrevious(result, k.distance, k.by >= 0)
	if f == nextFunction {
		k.plan = &aggfunc.Plan{Result: result, New: func(aggfunc.Location) aggfunc.Accumulator { return nullAccumulator{} }}
	}
	c.columns, c.calls = append(c.columns, columnar.Column{Name: e.Key, Type: result}), append(c.calls, k)
	c.descriptions, c.mayFail = append(c.descriptions, description), true
	c.applyLateRule(false)
	return nil
}

// distance checks the arguments of previous or next, and returns how many rows away the neighbor is.
func distance(parsed *expr.Call, v spec.Value) (int, error) {
	switch len(parsed.Args) {
	case 1:
		return 1, nil
	case 2:
		n, err := strconv.Atoi(parsed.Args[1].Text)
		if err != nil || n < 1 || n > maxDistance {
			return 0, spec.Errorf(v.At(parsed.Args[1].From), "range", "%s needs a number of rows from 1 to %d here", parsed.Name, maxDistance)
		}
		return n, nil
	}
	return 0, spec.Errorf(v.At(parsed.OpenAt), "arguments", "%s takes a value and optionally a number of rows, for instance %[1]s(price) or %[1]s(price, 2)", parsed.Name)
}

// refuseNeighbors rejects previous and next in an aggregate without trailing window.
func (c *computation) refuseNeighbors(r *verb.Reader) {
	for _, k := range c.calls {
		switch k.function {
		case previousFunction:
			r.Errorf(k.pos, "window", "previous needs a trailing window").Hint = "write window: {last: unlimited}"
		case nextFunction:
			r.Errorf(k.pos, "window", "next needs a trailing window").Hint = "write window: {next: 10m} to wait that long for the next row"
		}
	}
}

// checkNeighbors checks that a trailing window contains the rows that the calls read.
func (c *computation) checkNeighbors(r *verb.Reader, w window.Trailing) {
	for _, k := range c.calls {
		switch {
		case k.function == nextFunction && w.Next == 0:
			r.Errorf(k.pos, "window", "next needs a time bound, since a row waits for its successor").Hint = "add next: 10m to the window"
		case k.function != nextFunction && w.OnlyNext():
			r.Errorf(k.pos, "window", "%s reads earlier rows, which the window does not have", k.function.Name).Hint = "add last or last_rows to the window"
		case k.function == previousFunction && w.Rows && int64(k.distance) >= w.Size:
			r.Errorf(k.pos, "window", "previous would always be null, since last_rows counts the row itself").Hint = fmt.Sprintf("write last_rows: %d", k.distance+1)
		}
	}
	if w.Next > 0 && c.count(nextFunction) == 0 {
		r.Errorf(r.Get("window").Sub.Get("next").Pos, "window", "no column of compute calls next").Hint = "remove next from the window, since it delays every row"
	}
}

// count returns the number of calls to a function.
func (c *computation) count(f *aggfunc.Function) (n int) {
	for _, k := range c.calls {
		if k.function == f {
			n++
		}
	}
	return n
}

// nullAccumulator keeps no state and emits nulls. It stands in for next() and the positional functions, whose results
// are computed elsewhere.
type nullAccumulator struct{}

func (nullAccumulator) Add(*aggfunc.Input, arrow.Array) error { return nil }
func (nullAccumulator) Merge(*aggfunc.Merge) error            { return nil }

func (nullAccumulator) Emit(_ *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for range slots {
		out.AppendNull()
	}
}
