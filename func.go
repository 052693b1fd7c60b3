package millrace

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/onstart"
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
