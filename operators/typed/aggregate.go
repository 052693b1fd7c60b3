package typed

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
)

// Agg defines an aggregate function. In is its argument, or a struct whose fields are its arguments in order.
// Acc is what it keeps for a group, and starts as the zero value. Out is one column. A Decimal has two places,
// or as many as a decimal argument with more; in a struct it has those of its tag.
//
// The engine adds and merges in any order and grouping, on many goroutines, and may repeat a call on another
// Acc. So the functions must have no other effect, and the result must depend only on the set of rows. An Acc
// is stored and read back between any two calls or none, so it has the duties that [Process.CacheState] names.
//
// A row is skipped if all its arguments are null, or one that is no pointer. A group without other rows has
// the result null.
//
// If Add panics on a row even with an empty Acc, the row goes to the error port. After any other panic, or
// if an Acc exceeds 8 MiB, the group's result does.
type Agg[In, Acc, Out any] struct {
	// Add adds a row.
	Add func(acc *Acc, in In)
	// Merge adds the rows of other. Both have at least one.
	Merge func(acc *Acc, other Acc)
	// Result returns the result of at least one row.
	Result func(acc Acc) Out
	// Retract takes back a row that was added. It is optional; without it the function refuses a table.
	Retract func(acc *Acc, in In)
}

var functionName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// Register makes the function available in `compute`. It fails for a name that is taken, or an unsupported type.
func (a Agg[In, Acc, Out]) Register(name, summary string) error {
	switch {
	case !functionName.MatchString(name):
		return errors.New("the name must consist of letters, digits and _, and not begin with a digit")
	case a.Add == nil || a.Merge == nil || a.Result == nil:
		return errors.New("an Agg needs Add, Merge and Result")
	}
	f := &aggregate[In, Acc, Out]{Agg: a, name: name}
	if err := f.inspect(); err != nil {
		return err
	}
	doc := strings.TrimSuffix(strings.Join(strings.Fields(summary), " "), ".")
	if err := aggfunc.Register(&aggfunc.Function{Name: name, Doc: doc, ArgNames: f.in.Schema().Names(), PlanArgs: f.plan}); err != nil {
		return err
	}
	addition.Note(addition.Function, name, slices.Concat(f.state.Warnings(), f.out.Warnings()))
	return nil
}

// aggregate is an Agg whose types have been inspected.
type aggregate[In, Acc, Out any] struct {
	Agg[In, Acc, Out]
	name  string
	in    *bind.Row[In]
	state *bind.State[Acc]
	out   *bind.Row[Out]
	words int // that hold an Acc; 0 if a blob does
}

// maxWords is the size of the largest Acc that lies in its group's row, all of which an epoch copies and writes.
const maxWords = 32

func (f *aggregate[In, Acc, Out]) inspect() (err error) {
	if f.in, err = bind.Of[In](); err != nil {
		return fmt.Errorf("its In: %w", err)
	}
	if f.state, err = bind.StateOf[Acc](); err != nil {
		return fmt.Errorf("its Acc: %w", err)
	}
	if f.out, err = bind.Of[Out](); err != nil {
		return fmt.Errorf("its Out: %w", err)
	}
	if len(f.in.Schema().Columns) == 0 {
		return errors.New("its In has no field, but an aggregate function needs an argument")
	}
	if out := f.out.Schema(); len(out.Columns) != 1 {
		return fmt.Errorf("its Out has the columns %s, but a result is one; register a function for each", out)
	}
	if words := int(reflect.TypeFor[Acc]().Size()+7) / 8; f.state.Flat() && words <= maxWords {
		f.words = words
	}
	return nil
}

func (f *aggregate[In, Acc, Out]) plan(args []columnar.Type) (*aggfunc.Plan, error) {
	result := f.out.Schema().Columns[0].Type
	columns := append([]columnar.Column(nil), f.in.Schema().Columns...)
	for i, arg := range args {
		columns[i].Type, result.Nullable = arg, result.Nullable || arg.Nullable
		if f.out.Single() && result.Kind == columnar.Decimal && arg.Kind == columnar.Decimal {
			result.Scale = max(result.Scale, arg.Scale)
		}
	}
	given, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, err
	}
	match, err := f.in.Match(given)
	if err != nil {
		return nil, fmt.Errorf("in %s(%s), %w", f.name, strings.Join(given.Names(), ", "), err)
	}
	plan := &aggfunc.Plan{
		Custom: true,
		Result: result, Words: 1 + f.words, Blobs: 1, Accumulator: f.layout(), MayFail: true,
		New:          func(at aggfunc.Location) aggfunc.Accumulator { return f.newAccumulator(match, at) },
		NewValidator: func() aggfunc.Validator { return f.newAccumulator(match, aggfunc.Location{}).validator },
	}
	if f.words == 0 {
		plan.Blobs++
	}
	if f.Retract != nil {
		overTable := *plan
		overTable.Retractable, overTable.InOrder = true, true
		plan.OverTable = &overTable
	}
	return plan, nil
}

// layout describes Acc, so that a run refuses the state of another. Not even a new field is accepted: it would
// lack the earlier rows, and the result would be wrong without a sign.
func (f *aggregate[In, Acc, Out]) layout() statelayout.Accumulator {
	l := statelayout.Accumulator{Custom: true, Format: f.state.Layout()}
	if f.state.Flat() {
		l.FieldOrder = fieldOrder(reflect.TypeFor[Acc]())
	}
	return l
}

// fieldOrder lists the fields of a type without pointers as they lie in memory.
func fieldOrder(t reflect.Type) string {
	if t.Kind() == reflect.Array {
		return fieldOrder(t.Elem())
	}
	if t.Kind() != reflect.Struct {
		return ""
	}
	var names []string
	for field := range t.Fields() {
		name := field.Name
		if inner := fieldOrder(field.Type); inner != "" {
			name += "(" + inner + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, " ")
}
