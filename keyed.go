package millrace

import (
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// Keyed registers a verb that keeps a State and a timer for each key. A node's keys are the fields of Config, and:
//
//	by        the key columns, which can be computed
//	keep      whether a result has all columns of the row that it was emitted for; not with a Timer
//	lateness  with event time, how far behind the watermark a row may arrive; later ones go to the port late
//	expire    how long after its last row a key loses its state and its timer
//
// The fields of In are columns of the input. The output has the key columns, or with keep all of the input's, and
// then the fields of Out. If Config has a field named keep, that key sets the field instead.
// build is called when a pipeline is checked, and then for each instance, which runs on one goroutine.
//
// Without event time, rows come as they arrive and timers follow the clock; see [Process].
//
// Stored state survives new fields of State; any other change needs [From]. With event time, rows wait in state
// too, so a new field of In must be a pointer at first, which is nil in those rows, with a warning. Otherwise
// the pipeline refuses to start until the state is rebuilt.
func Keyed[Config, In, State, Out any](name string, build func(Config) Process[In, State, Out], opts ...Option) {
	s, err := typed.Keyed(name, apply(opts).summary, build)
	if err == nil {
		err = addVerb(dsl.Operator, name, s, operators.Default.Add, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Keyed(%q): %v", name, err))
	}
}

// Keyed2 is like [Keyed] with two inputs, each with its own struct and callback. A node reads
// `from: {left: a, right: b}`. by names the key of both, unless right_by names that of the right one.
// There is no keep, since the two inputs have different columns.
func Keyed2[Config, Left, Right, State, Out any](name string, build func(Config) Process2[Left, Right, State, Out], opts ...Option) {
	s, err := typed.Keyed2(name, apply(opts).summary, build)
	if err == nil {
		err = addVerb(dsl.Operator, name, s, operators.Default.Add, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Keyed2(%q): %v", name, err))
	}
}

// Process has the callbacks of [Keyed]: Row, Timer and Migrate. See [typed.Process] for their order.
type Process[In, State, Out any] = typed.Process[In, State, Out]

// Process2 has the callbacks of [Keyed2]: Left, Right, Timer and Migrate. See [typed.Process2].
type Process2[Left, Right, State, Out any] = typed.Process2[Left, Right, State, Out]

// Key is a callback's access to its key: the field State, and the methods Time, Emit, SetTimer, ClearTimer,
// ClearState, Log and Count. See [typed.Key].
type Key[State, Out any] = typed.Key[State, Out]

// From returns a Process's Migrate, which converts state that an earlier program has stored as Old. See [typed.From].
func From[Old, State any](convert func(Old) State) typed.Migration[State] { return typed.From(convert) }
