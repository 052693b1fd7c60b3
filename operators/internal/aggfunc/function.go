// Package aggfunc implements the aggregate functions: count, sum, percentile and so on.
//
// A Function is planned for its argument types. The Plan declares the state it needs
// per group and creates an Accumulator, which adds rows, merges groups and emits
// results. Windows, watermarks and expressions are left to the calling operator.
package aggfunc

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// function is one aggregate function; each lives in a file of its own.
type Function struct {
	Name string
	Doc  string // empty if that of another function says it
	// plan says what the function is over an argument of the given type; Invalid is
	// no argument. An error is for the user and does not repeat the call.
	plan func(arg columnar.Type) (*Plan, error)
	// planBy is plan for a function of two columns, planAt for one of a column and a
	// number. An error of type second is about the second argument.
	planBy func(arg, by columnar.Type) (*Plan, error)
	planAt func(arg columnar.Type, number float64) (*Plan, error)
}

var All = []*Function{Count, Sum, minFunction, maxFunction, avgFunction, distinctFunction,
	approxDistinctFunction, firstFunction, lastFunction, minByFunction, maxByFunction, collectFunction,
	medianFunction, Percentile, p50Function, p75Function, p90Function, p95Function, p99Function,
	stddevFunction, varianceFunction}

func functionNames() []string {
	names := make([]string, len(All))
	for i, f := range All {
		names[i] = f.Name
	}
	slices.Sort(names)
	return names
}

// functionHint suggests a replacement for an unknown function. For p80 the nearest name, p50,
// would be another percentile.
func Hint(name string) string {
	percent, ok := strings.CutPrefix(name, "p")
	if _, err := strconv.ParseUint(percent, 10, 64); !ok || err != nil {
		return spec.DidYouMean(name, functionNames())
	}
	if len(percent) > 2 && percent != "100" {
		percent = percent[:2] + "." + percent[2:]
	}
	return fmt.Sprintf("write 'percentile(x, %s)'", percent)
}

// arguments is how many arguments a function takes at most.
func (f *Function) MaxArgs() int {
	if f.plan != nil {
		return 1
	}
	return 2
}

// params returns the function's parameters as the documentation shows them.
func (f *Function) Params() string {
	switch {
	case f == Count:
		return ""
	case f.planBy != nil:
		return "x, y"
	case f.planAt != nil:
		return "x, 99.9"
	}
	return "x"
}

// takesConstant reports whether the second argument is a number, not an expression.
func (f *Function) TakesConstant() bool { return f.planAt != nil }

// argument is one of a call's two arguments.
type Argument struct {
	Text    string // as the user wrote it; empty if there is none
	Type    columnar.Type
	Program int // index into computation.programs; -1 for none
}

// second is an error of a call's second argument.
type SecondArgError struct{ error }

// formula plans the function over its arguments.
func (f *Function) Plan(args [2]Argument) (*Plan, error) {
	if f.plan != nil {
		return f.plan(args[0].Type)
	}
	if args[1].Text == "" {
		example := "price, at"
		if f.planAt != nil {
			example = "price, 99.9"
		}
		return nil, fmt.Errorf("%s needs two arguments, for instance %s(%s)", f.Name, f.Name, example)
	}
	if f.planBy != nil {
		return f.planBy(args[0].Type, args[1].Type)
	}
	number, err := strconv.ParseFloat(args[1].Text, 64)
	if err != nil {
		return nil, SecondArgError{fmt.Errorf("%s needs a number here, for instance 99.9", f.Name)}
	}
	return f.planAt(args[0].Type, number)
}

// formula is a function over a type of argument: what it keeps per key and how it is
// made.
type Plan struct {
	Result columnar.Type
	Words  int // of state, zero at first
	Blobs  int
	// elements: it keeps entries of its own beside the row, in a space of its own.
	Elements bool
	// counts: the result is a number of rows or values, and 0 where there are none.
	Counts bool
	// mayFail: a result may not exist although its rows did not fail.
	MayFail bool
	// positions: ties are broken by where rows come from.
	Positions bool
	// takesBack: a row of a table can be taken back (see part.back).
	Retractable bool
	// most is the largest float64 that can; 0 is any.
	MaxRetractable float64
	// overTable is the function over a table, if it has to keep the values there; see kept.
	OverTable *Plan
	// shared names a state that all calls with the same name and arguments have together.
	Shared string
	New    func(Location) Accumulator
}

// needsArgument refuses a call without argument.
func needsArgument(name string, arg columnar.Type) error {
	if arg.Kind == columnar.Invalid {
		return fmt.Errorf("%s needs an argument, for instance %s(price)", name, name)
	}
	return nil
}

// numeric refuses arguments that are not numbers.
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
	case columnar.Bool, columnar.Timestamp:
		hint = "; convert it with int(...)"
	case columnar.List:
		hint = "; unnest it first"
	}
	return fmt.Errorf("%s needs a number, not %s%s", name, arg, hint)
}
