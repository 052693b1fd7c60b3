package aggfunc

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Function is an aggregate function.
type Function struct {
	Name string
	Doc  string // empty if another function's Doc covers it
	// plan specializes the function for an argument type; Invalid means no argument. Errors are
	// shown to the user and do not repeat the call.
	plan func(arg columnar.Type) (*Plan, error)
	// planBy replaces plan for functions of two columns, planAt for a column and a constant.
	planBy func(arg, by columnar.Type) (*Plan, error)
	planAt func(arg columnar.Type, number float64) (*Plan, error)
	// planObject replaces plan for an object; see Argument.Object.
	planObject func(box columnar.Type) (*Plan, error)
	// selects is set if the result is one of the first argument's values, which can then be of any type.
	selects bool

	// PlanArgs replaces plan for a program's own function. It gets one type for each of ArgNames.
	PlanArgs func(args []columnar.Type) (*Plan, error)
	ArgNames []string
}

// Hint suggests a replacement for an unknown function. For p80 the nearest name, p50, would
// be another percentile.
func Hint(name string) string {
	switch strings.ToLower(name) {
	case "lag":
		return "write previous(x), with window: {last: unlimited}"
	case "lead":
		return "write next(x), with window: {next: 10m}"
	}
	percent, ok := strings.CutPrefix(name, "p")
	if _, err := strconv.ParseUint(percent, 10, 64); !ok || err != nil {
		return spec.DidYouMean(name, Names())
	}
	if len(percent) > 2 && percent != "100" {
		percent = percent[:2] + "." + percent[2:]
	}
	return fmt.Sprintf("write 'percentile(x, %s)'", percent)
}

// MaxArgs returns the maximum number of arguments.
func (f *Function) MaxArgs() int {
	switch {
	case f.PlanArgs != nil:
		return len(f.ArgNames)
	case f.plan != nil:
		return 1
	}
	return 2
}

// Params returns the function's parameters as the documentation shows them.
func (f *Function) Params() string {
	switch {
	case f == Count:
		return ""
	case f.PlanArgs != nil:
		return strings.Join(f.ArgNames, ", ")
	case f.planBy != nil:
		return "x, y"
	case f.planAt != nil:
		return "x, " + f.sampleConstant()
	}
	return "x"
}

func (f *Function) sampleConstant() string {
	if f == PercentileDisc {
		return "0.95"
	}
	return "99.9"
}

// TakesConstant reports whether the second argument is a number, not an expression.
func (f *Function) TakesConstant() bool { return f.planAt != nil }

// TakesObject reports whether the first argument can be an object.
func (f *Function) TakesObject() bool { return f.selects || f.planObject != nil || f == Count }

// Selects reports whether the result is one of the first argument's values.
func (f *Function) Selects() bool { return f.selects }

// Argument is one of a call's arguments.
type Argument struct {
	Text    string // as the user wrote it; empty if there is none
	Type    columnar.Type
	Program int // the caller's index of the compiled expression; -1 for none
	// Object is set if the values are objects, each boxed in a list of one element; see expr.Options.Objects.
	Object bool
}

// SecondArgError marks an error in a call's second argument.
type SecondArgError struct{ error }

// Plan specializes the function for its arguments, which empty ones pad to MaxArgs, and to at least two.
func (f *Function) Plan(args []Argument) (*Plan, error) {
	if f.PlanArgs != nil {
		return f.planOwn(args[:len(f.ArgNames)])
	}
	if args[0].Object && f.planObject != nil {
		return f.planObject(args[0].Type)
	}
	if f.plan != nil {
		return f.plan(args[0].Type)
	}
	if args[1].Text == "" {
		example := "price, at"
		if f.planAt != nil {
			example = "price, " + f.sampleConstant()
		}
		return nil, fmt.Errorf("%s needs two arguments, for instance %s(%s)", f.Name, f.Name, example)
	}
	if f.planBy != nil {
		return f.planBy(args[0].Type, args[1].Type)
	}
	number, err := strconv.ParseFloat(args[1].Text, 64)
	if err != nil {
		return nil, SecondArgError{fmt.Errorf("%s needs a number here, for instance %s", f.Name, f.sampleConstant())}
	}
	return f.planAt(args[0].Type, number)
}

func (f *Function) planOwn(args []Argument) (*Plan, error) {
	types := make([]columnar.Type, len(args))
	for i, a := range args {
		types[i] = a.Type
		if a.Text == "" {
			return nil, fmt.Errorf("%s needs the argument %s; write %s(%s)", f.Name, f.ArgNames[i], f.Name, f.Params())
		}
	}
	return f.PlanArgs(types)
}

// Plan is a function specialized for its argument types, with the state it needs per group.
type Plan struct {
	Result columnar.Type
	Words  int // state words, initially zero
	Blobs  int
	// Elements is set if the function needs a table of elements in its own state space.
	Elements bool
	// KeepsValues is set if a group's state has an entry for each row.
	KeepsValues bool
	// InOrder is set if a retraction must meet the state that has its row, so that rows cannot be combined.
	InOrder bool
	// Custom is set for a program's own function.
	Custom bool
	// Counts is set if the result is a count, and so 0 for no rows.
	Counts bool
	// MayFail is set if a result can fail even though its rows did not.
	MayFail bool
	// Positions is set if source positions break ties.
	Positions bool
	// Retractable is set if the accumulator supports Input.Retract.
	Retractable bool
	// MaxRetractable is the largest float64 that can be retracted; 0 means no limit.
	MaxRetractable float64
	// OverTable replaces this plan for table input if retraction needs a Multiset.
	OverTable *Plan
	// Exact replaces a percentile's plan where every value can be kept.
	Exact *Plan
	// SuitsStreams is set in an OverTable that also serves a stream without windows.
	SuitsStreams bool
	// Final replaces an OverTable under operators.Plan.Final. Its accumulator can be an ElementReader.
	Final *Plan
	// Shared names state that calls with the same Shared and arguments have in common.
	Shared string
	// Accumulator describes the state, where the function's name and arguments do not determine it.
	Accumulator statelayout.Accumulator
	New         func(Location) Accumulator
	// NewValidator is set if the accumulator can fail on a row.
	NewValidator func() Validator
}

// needsArgument rejects a call without argument.
func needsArgument(name string, arg columnar.Type) error {
	if arg.Kind == columnar.Invalid {
		return fmt.Errorf("%s needs an argument, for instance %s(price)", name, name)
	}
	return nil
}

// numeric rejects arguments that are not numbers.
func numeric(name string, arg columnar.Type) error {
	if err := needsArgument(name, arg); err != nil {
		return err
	}
	hint := ""
	switch arg.Kind {
	case columnar.Int64, columnar.Float64, columnar.Decimal:
		return nil
	case columnar.String, columnar.JSON:
		hint = "; convert it with float(...)"
	case columnar.Bool, columnar.Timestamp, columnar.Date:
		hint = "; convert it with int(...)"
	case columnar.List:
		hint = "; unnest it first"
	}
	return fmt.Errorf("%s needs a number, not %s%s", name, arg, hint)
}
