package millrace

import (
	"fmt"

	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/onstart"
	"github.com/millrace/millrace/operators/typed"
)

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
