// Package funcnames knows the names of the aggregate functions and of a program's own functions, so that expressions and SQL
// can recognize them without depending on them and on their state.
package funcnames

import (
	"strings"
	"sync"

	"github.com/millrace/millrace/operators/columnar"
)

// An Aggregate describes an aggregate function.
type Aggregate struct {
	Name string
	// Selects is set if the result is one of the first argument's values.
	Selects bool
	// Constant is set if the second argument is a number, not an expression.
	Constant bool
	// Result returns the type of a call.
	Result func(args []Argument) (columnar.Type, error)
}

// An Argument is an argument of an aggregate function. An object has the type of a list of such objects.
type Argument struct {
	Text   string
	Type   columnar.Type
	Object bool
}

var aggregates, own sync.Map

// AddAggregate notes an aggregate function.
func AddAggregate(f *Aggregate) {
	aggregates.Store(f.Name, f)
	aggregates.LoadOrStore(strings.ToLower(f.Name), f)
}

// FindAggregate returns the aggregate function that has this name as it is or in lower case, or nil.
func FindAggregate(name string) *Aggregate {
	found, _ := aggregates.Load(name)
	f, _ := found.(*Aggregate)
	return f
}

// AddOwn notes the name of a program's own function.
func AddOwn(name string) { own.Store(name, nil) }

// IsOwn reports whether AddOwn got the name.
func IsOwn(name string) bool {
	_, ok := own.Load(name)
	return ok
}
