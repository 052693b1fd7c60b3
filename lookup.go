package millrace

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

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
// The verb has the keys of the built-in lookup for concurrency, retries and the cache; see docs/guide/call-services.md.
func Lookup[In, Out any](name string, fn func(ctx context.Context, in In) (Out, error), opts ...Option) {
	s, err := typed.Lookup(name, apply(opts).summary, fn)
	if err == nil {
		err = addVerb(dsl.Operator, name, s, operators.Default.Add, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Lookup(%q): %v", name, err))
	}
}
