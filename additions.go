package millrace

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/internal/program/onstart"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// Func adds a function to all expressions. fn has any number of parameters, and returns a value, or a value and an
// error. An error or a panic makes the row an error row.
//
// Parameters and the result can be a bool, an integer, a float, a string, []byte, time.Time, Date, Decimal or JSON, a
// struct for an object, a slice for a list, or a map with string keys, which also takes an object. A pointer can be
// null. If any other parameter would be null, so is the result, and fn is not called. A Decimal result has two places,
// or as many as a decimal argument with more. fn may keep its arguments.
//
// fn must give equal results for equal arguments: it runs on many goroutines, again after a crash, and again to take
// back the row of a table. It never runs while a pipeline is checked. Use Lookup to ask another system.
//
// A call takes neither reflection nor an allocation if fn has up to two parameters that are int, int64, uint, uint64,
// float64, bool, string, time.Time, Date, Decimal or pointers, or three that are such integers, float64 or string, or four of
// float64, and a result from the first list. Types defined from these count too. Strings and what pointers point to are
// copied into blocks that serve many calls. Other functions are called through package reflect, which takes a few times as long.
//
// The name wins over any built-in function that the second release lacked. Func panics if it is that of an older one, if
// it is registered twice, or if a type is not supported.
func Func(name string, fn any, opts ...Option) {
	if err := expr.Register(name, apply(opts).summary, fn); err != nil {
		panic(fmt.Sprintf("millrace.Func(%q): %v", name, err))
	}
	onstart.Register(addition.Function, name, *apply(opts).hooks)
	addition.NoteFunc(name, reflect.TypeOf(fn))
}

// Agg defines an aggregate function by Add, Merge, Result and, for tables, Retract. See [typed.Agg] for their contract.
type Agg[In, Acc, Out any] = typed.Agg[In, Acc, Out]

// Aggregate registers a function for the `compute` of the verb aggregate, in every kind of window.
//
// Acc is stored, unexported fields included. It costs least if it has at most 256 bytes, and no string, slice, map,
// pointer or time. After any change to its fields the stored state does not fit, which `millrace plan` reports.
func Aggregate[In, Acc, Out any](name string, agg Agg[In, Acc, Out], opts ...Option) {
	if err := agg.Register(name, apply(opts).summary); err != nil {
		panic(fmt.Sprintf("millrace.Aggregate(%q): %v", name, err))
	}
	onstart.Register(addition.Function, name, *apply(opts).hooks)
}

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

// ErrNotFound is what the function of a Lookup returns or wraps if it has no answer. By default the row then gets nulls.
var ErrNotFound = lookup.ErrNotFound

// Lookup registers a verb that adds the result of fn to each row of a stream: a column for each field of Out, or
// one named after the verb if Out is no struct. The fields of In read the columns of their names, or the
// expressions in the key `with`. A null in one that is no pointer counts as not found, without a call.
//
// fn is called on many goroutines at once, and must return when ctx ends. Rows keep their order. Equal arguments
// share a call and its cached answer, and an epoch can be repeated, so fn should only read. An error is retried,
// and holds the pipeline if it lasts. The row fails instead if the error is Permanent, or if fn panics.
//
// The verb has the keys of the built-in lookup for concurrency, retries and the cache; see docs/guide/http.md.
func Lookup[In, Out any](name string, fn func(ctx context.Context, in In) (Out, error), opts ...Option) {
	s, err := typed.Lookup(name, apply(opts).summary, fn)
	if err == nil {
		err = addVerb(dsl.Operator, name, s, operators.Default.Add, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Lookup(%q): %v", name, err))
	}
}

// Permanent marks an error that no retry can mend. It returns nil for nil.
func Permanent(err error) error { return permanent.Mark(err) }

// Change is a committed row on its way to a Sink or a subscriber:
//
//	Row     T
//	Deleted bool   // a table no longer has the row's key; of Row, only the key is certain
//	ID() string    // only this row has it, and keeps it through retries, crashes and take-overs
//	Reject(error)  // makes this row an error row, unless it is tried again
type Change[T any] = program.Change[T]

// Writer is an open Sink:
//
//	Write func(ctx context.Context, batch []Change[T]) error
//	Close func() error // may be nil
//
// Write returns nil once the target has the batch. After an error it is called again with the same batch, with growing
// pauses. A Permanent error or a panic makes all its rows error rows. A batch also keeps its rows after a crash, so the
// ID of the first one identifies it. One goroutine at a time calls a Writer.
type Writer[T any] = program.Writer[T]

// Sink registers a sink, which writes committed rows at least once. C is its configuration, and each field of T reads
// the column of its name. The sink also has the keys batch, writers and max_backlog.
//
// Only a run calls open, once for each of the sink's writers, before their first rows. It does so again after an error, or a
// Close. A Permanent error or a panic there ends the run.
func Sink[C, T any](name string, open func(C) (Writer[T], error), opts ...Option) {
	s, err := program.SinkSpec(name, apply(opts).summary, open)
	if err == nil {
		err = addVerb(dsl.Sink, name, s, connectors.Default.AddSink, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Sink(%q): %v", name, err))
	}
}

// Source registers a source. C is its configuration, the fields of T are its columns, and P is a position in what it
// reads, such as an offset. The source also has the keys max_backlog and keep.
//
// One worker at a time calls read, with the last position that was stored, or the zero P. emit stores rows together with the
// position after them, and returns once both are durable. So a source that can resume exactly repeats no row.
// Each emit is a transaction; pass it many rows. Windows wait for the source until its first emit, which needs no rows.
//
// read must return when ctx ends or emit fails. It is called again after an error, with growing pauses, but a Permanent
// one or a panic ends the run. After nil the pipeline keeps running without further rows.
func Source[C, P, T any](name string, read func(ctx context.Context, c C, from P, emit func(next P, rows ...T) error) error, opts ...Option) {
	s, err := program.SourceSpec(name, apply(opts).summary, read)
	if err == nil {
		err = addVerb(dsl.Source, name, s, connectors.Default.AddSource, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Source(%q): %v", name, err))
	}
}

// addVerb adds a program's verb to its registry, unless a pipeline file could not use it under that name.
func addVerb[Spec any](kind dsl.Kind, name string, s *Spec, add func(*Spec) error, opts []Option) error {
	switch {
	case kind.HasKey(name):
		return fmt.Errorf("the name is a key of every %s; choose another", kind)
	case naming.Reserved(naming.Kind(kind.String()), name):
		return errors.New("the name is that of a built-in operator or connector type; choose another")
	}
	if err := add(s); err != nil {
		return err
	}
	onstart.Register(kind.String(), name, *apply(opts).hooks)
	return nil
}
