package operators

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Combining lets a keyed operator with one input reduce its rows before they travel to its tasks, so that
// a hot key does not load one processor or one machine. A Combiner turns many rows of a key into a partial
// result, and the operator takes that in their place, in its method
// ProcessPartials(b *columnar.Batch, out Output) error.
//
// The engine combines only while that leaves far fewer partials than rows. It may
// combine any subset of an epoch's rows, in any number of combiners, and delivers partials and the other
// rows in any order. The operator's results must be the same in all cases. Late rows and rows with a trace
// context are never combined.
type Combining struct {
	// Partials is the schema of partial results. It begins with the columns of Plan.Key, in that order.
	Partials *columnar.Schema
	// Version identifies the meaning of partials, together with Plan.StateVersion and Plan.StateLayout.
	// Workers that differ in it do not run together.
	Version int
	// Scope says in which pipelines the operator combines.
	Scope CombineScope
	// New creates a combiner. It keeps what it has absorbed in scratch, or counts it there with Charge:
	// the engine flushes and drops a combiner that grows too large.
	New func(scratch *statestore.View) (Combiner, error)
}

// CombineScope is a kind of pipeline, by the number of its workers.
type CombineScope uint8

// The scopes. An operator that gains OneWorker can still run together with a version that does not combine.
const (
	SeveralWorkers CombineScope = iota
	OneWorker
	AnyWorkers
)

// BetweenWorkers reports whether a pipeline on several workers combines. c may be nil.
func (c *Combining) BetweenWorkers() bool { return c != nil && c.Scope != OneWorker }

// WithinWorker reports whether a pipeline on one worker combines. c may be nil.
func (c *Combining) WithinWorker() bool { return c != nil && c.Scope != SeveralWorkers }

// Combiner absorbs rows within one epoch. One goroutine at a time calls it, and it needs no closing.
// After an error or a panic the engine repeats the epoch without combining.
type Combiner interface {
	// Add absorbs the rows of b, which is like a batch of Operator.Process. It returns, ascending, those
	// that it leaves to the operator, such as rows for the error port. They are valid until the next call.
	Add(b *columnar.Batch) (left []int32, err error)
	// Flush emits what has been absorbed since the last call, in batches of Combining.Partials without Sel,
	// and forgets it. Besides the columns only EventTime is delivered, which the engine does not interpret.
	Flush(emit func(*columnar.Batch) error) error
}
