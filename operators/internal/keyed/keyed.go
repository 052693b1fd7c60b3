// Package keyed runs a Handler on each key's rows and timers, merged in event-time order. It owns the key,
// lateness, expiry and all state, so that a deterministic Handler is exact.
//
// Rows wait in a rowbuffer.Rows until the watermark has passed them. The engine's timers would fire before those
// rows, so a key's timer is a word beside its state, and is looked at before each of its rows. Only keys
// that get no row need the timer queue, which lists keys by the time at which to look at them again.
//
// For each key:
//
//  1. Rows come by event time, then by source, partition and offset.
//  2. The timer fires before the rows of its time. One that is set in the past fires next, at the present time.
//  3. State and timer are dropped Config.Expire after the last row: after a timer of that time, and before a row.
//  4. A call that fails or panics is an error row and has no effect, except that a timer fires only once.
//
// Different keys are in no particular order.
package keyed

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// Never is the time of a timer that is not set.
const Never = columnar.MaxTime

// MaxStateBytes limits the state of a key, which is copied by each call and logged by each epoch that has one.
const MaxStateBytes = 4 << 20

// maxRepeats limits the timers in a row that nothing else would end: those that set themselves to the same
// time, and those after the end of input if keys do not expire.
const maxRepeats = 1000

// Call is what a Handler knows of a key, and may change.
type Call struct {
	Time  int64  // of the row or timer; the event time of the call's results
	Timer int64  // when to call Handler.Timer next, or Never
	State []byte // empty if there is none. A Handler may replace it, but not write to it
}

// Handler is the logic of one instance. It collects its results until Emit.
type Handler interface {
	// Begin announces the batch of the following calls of Row. Columns that are not in Config.Reads
	// are nil. In rows that an earlier version has buffered, any column can be null.
	Begin(b *columnar.Batch) error
	Row(c *Call, row int32) error
	Timer(c *Call) error

	// Len returns the number of results, and Truncate drops those from n on.
	Len() int
	Truncate(n int)
	// Emit appends the results' columns to b, which has their keys and times, and emits it.
	Emit(b *columnar.Batch, out operators.Output) error
}

// Prefilterer is a Handler that has no use for some rows, which then need not be buffered.
type Prefilterer interface {
	// Prefilter returns the other rows of a batch that has just arrived.
	Prefilter(b *columnar.Batch, out operators.Output) ([]int32, error)
}

// Cleaner is a Handler with timers that only delete state. The clock of a silent source need not fire those.
type Cleaner interface {
	// EachResult calls at with the times at which a key's timers have a result, if it gets no further row.
	EachResult(state []byte, at func(t int64))
}

// Migrator is a Handler whose state can have been written by another version of the program.
type Migrator interface {
	// Format identifies the present encoding of Call.State.
	Format() string
	// Reads returns nil if Migrate can convert from a format.
	Reads(format string) error
	// Migrate converts state to the present format. The result is valid until the next call.
	Migrate(format string, state []byte) ([]byte, error)
}

// Config describes an operator. Durations are microseconds.
type Config struct {
	Verb     string
	Input    *columnar.Schema // with the computed keys
	By       verb.Key
	Reads    []string          // the columns that the Handler reads
	Optional []string          // those of them that it takes as null from rows that were buffered without them
	Results  []columnar.Column // those that it adds to the key columns
	Lateness int64
	Expire   int64 // 0 means never
	New      func(*operators.Context) (Handler, error)
}

// Plan returns the operator's plan, to which the caller adds Keeps, and to whose StateLayout it appends.
// It fails if two columns of the output have one name.
func (c Config) Plan() (*operators.Plan, error) {
	output, err := columnar.NewSchema(slices.Concat(c.By.Columns, c.Results)...)
	if err != nil {
		return nil, err
	}
	waiting, read := []columnar.Column{}, []string{}
	for _, column := range c.Input.Columns {
		if slices.Contains(c.By.Names, column.Name) || slices.Contains(c.Reads, column.Name) {
			column.Type.Nullable = true
			waiting, read = append(waiting, column), append(read, column.Name)
		}
	}
	stored, err := columnar.NewSchema(waiting...)
	if err != nil {
		return nil, err
	}
	return c.By.Attach(&operators.Plan{
		Output: output, Columns: [][]string{read}, Key: [][]string{c.By.Names}, Class: operators.Exact,
		StateVersion: 1, StateLayout: fmt.Sprintf("%s by {%s}", c.Verb, c.By),
		MayFail: true, Positions: true, KeepsEventTime: true, KeepsTraces: true,
		Timing: verb.PointTiming(c.Lateness, 0),
		Holds: func([][]string) operators.HeldRows {
			return rowbuffer.Audit(rowbuffer.Buffer{Space: rowSpace, Needs: verb.Kept(c.Input, read, nil), Optional: c.Optional})
		},
		New: func() (operators.Operator, error) {
			return &operator{config: c, held: stored, results: results{schema: output, keys: verb.NewBuffers(c.By.Columns)}}, nil
		},
	}), nil
}
