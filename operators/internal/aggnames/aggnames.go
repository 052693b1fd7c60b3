// Package aggnames knows the names of the aggregate functions, so that an expression can say where one belongs
// without depending on them and on their state.
package aggnames

import "sync"

var names sync.Map

// Add notes the name of an aggregate function.
func Add(name string) { names.Store(name, nil) }

// Has reports whether name was added.
func Has(name string) bool {
	_, ok := names.Load(name)
	return ok
}
