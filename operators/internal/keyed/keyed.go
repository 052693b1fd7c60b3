// Package keyed runs a Handler on each key's rows and timers, merged in event-time order. It owns the key,
// lateness, expiry and all state, so that a deterministic Handler is exact.
//
// Rows wait in a rowbuffer.Rows until the watermark has passed them. The engine's timers would fire before those rows,
// so a key's timer is a word beside its state, which is checked before each of the key's rows. Only keys that get no
// row need the timer queue, which lists keys by the time at which to check them again.
//
// For each key:
//
//  1. Rows come by event time, then by source, partition and offset.
//  2. The timer fires before the rows of its time. A timer that is set in the past fires next, at the present time.
//  3. State and timer are dropped Config.Expire after the last row: after a timer of that time, and before a row.
//  4. A call that fails or panics is an error row and has no effect, except that a timer fires only once.
//
// Different keys are in no particular order.
//
// Without event time, rows do not wait and timers follow the clock, in place of rules 1 and 2; see timer_clock.go.
//
// The files call*.go invoke the Handler, state*.go store and migrate the keys' states, and timer*.go find the keys that
// are due. The tests are in operators/typed and operators/builtin/internal/match, which use this package, and in engine
// and engine/internal/lifecycle.
package keyed

import (
	"slices"
	"sync/atomic"
	"time"

	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// Never is the time of a timer that is not set.
const Never = columnar.MaxTime

// MaxStateBytes limits the state of a key, since each epoch that changes the state writes all of it to the changelog.
const MaxStateBytes = 4 << 20

// maxRepeats limits how often in succession a timer fires when nothing else would stop it: if it sets itself to the
// same time, or if it fires after the end of input and keys do not expire.
const maxRepeats = 1000

// Call holds a key's time, timer and state during one call of a Handler, which can change the timer and the state.
type Call struct {
	Time  int64  // the time of the row or timer, and the event time of the call's results
	Timer int64  // when to call Handler.Timer next, or Never
	State []byte // empty if there is none. A Handler may replace it, but not write to it
	// Cached, unless 0, is the number of the key among the keys whose states a Cache keeps decoded.
	Cached int
	// CallbackTime is not nil in the few calls that are timed. The Handler sets it to the time that the user's code takes.
	CallbackTime *time.Duration
}

// Handler is the logic of one instance. It collects its results until Emit.
type Handler interface {
	// Begin announces the batch of the following calls of Row. Columns that are not in Input.Reads
	// can be nil. In rows that an earlier version has buffered, any column can be null.
	Begin(input int, b *columnar.Batch) error
	Row(c *Call, input int, row int32) error
	Timer(c *Call) error

	// Len returns the number of results, and Truncate drops all but the first n.
	Len() int
	Truncate(n int)
	// Emit appends the results' columns to b, which has their times and their keys or rows, and emits it.
	Emit(b *columnar.Batch, out operators.Output) error
}

// Prefilterer is a Handler that has no use for some rows, which then need not be buffered.
type Prefilterer interface {
	// Prefilter returns the rows to keep from a batch that has just arrived.
	Prefilter(b *columnar.Batch, out operators.Output) ([]int32, error)
}

// Cache is a Handler that can keep states decoded from one call to the next; see call_cached_run.go. The first call for
// a key has the next unused number in Call.Cached, and only that call reads Call.State. No call with a number replaces
// Call.State.
type Cache interface {
	// Encode returns a cached state as a call would have left it in Call.State. It is valid until the next call.
	Encode(cached int) ([]byte, error)
	// Evict empties the cache. undone is set if the calls that have used it will be made again.
	Evict(undone bool)
}

// ResultForecaster is a Handler with some timers that only delete state. While the sources are idle, the engine need not advance
// the watermark to fire such timers.
type ResultForecaster interface {
	// EachResult calls at with the times at which a key's timers have a result, if it gets no further row.
	EachResult(state []byte, at func(t int64))
}

// Migrator is a Handler whose state can have been written by another version of the program.
type Migrator interface {
	// Format identifies the present encoding of Call.State.
	Format() string
	// MigratesFrom names the format for which the program declares a migration, or is "".
	MigratesFrom() string
	// Reads returns nil if Migrate can convert from a format.
	Reads(format string) error
	// Migrate converts state to the present format. The result is valid until the next call.
	Migrate(format string, state []byte) ([]byte, error)
}

// Input describes an input of an operator.
type Input struct {
	Name     string           // "" if the operator has only one input
	Schema   *columnar.Schema // with the computed keys
	By       verb.Key
	Reads    []string // the columns that the Handler reads
	Optional []string // the columns of Reads that may be null in rows that were buffered without them
}

// columns returns the columns that the operator needs.
func (in Input) columns() []columnar.Column {
	return slices.DeleteFunc(slices.Clone(in.Schema.Columns), func(c columnar.Column) bool { return !in.needs(c.Name) })
}

func (in Input) needs(column string) bool {
	return slices.Contains(in.By.Names, column) || slices.Contains(in.Reads, column)
}

// Config describes an operator. Durations are microseconds.
type Config struct {
	Verb    string
	Inputs  []Input           // whose keys have the same types; the first names them in the output
	Results []columnar.Column // the columns that the Handler adds to the keys
	// Keep puts a result's whole row in the place of its keys. It needs one input, and NoTimers.
	Keep     bool
	Lateness int64
	Expire   int64 // 0 means never
	ByClock  bool  // the input has no event time
	NoTimers bool  // the Handler sets no timers
	Custom   bool  // the Handler runs a user's code
	Caches   bool  // the Handler is a Cache
	New      func(*operators.Context) (Handler, error)
	// CouldCache is set if the user could turn Caches on.
	CouldCache bool
	// State is set if the Handler is a StateFormatter.
	State *contract.State
}

// Plan returns the operator's plan, to which the caller adds Keeps, and all of StateLayout but the keys.
// It fails if two columns of the output have one name.
func (c Config) Plan() (*operators.Plan, error) {
	front := c.keyColumns()
	if c.Keep {
		front = c.Inputs[0].Schema.Columns
	}
	output, err := columnar.NewSchema(slices.Concat(front, c.Results)...)
	if err != nil {
		return nil, err
	}
	if _, err := c.newRowLayout(nil).schema(); err != nil {
		return nil, err
	}
	warned := new(atomic.Bool)
	p := &operators.Plan{
		Output: output, StateVersion: 1, MayFail: true, Positions: true, KeepsTraces: true,
		Holds: func(wanted [][]string) traits.HeldRows { return rowbuffer.Audit(c.newRowLayout(wanted[0]).buffer) },
		New: func() (operators.Operator, error) {
			return &operator{config: c, warnedOfCopies: warned, results: results{schema: output, keys: verb.NewBuffers(c.keyColumns())}}, nil
		},
	}
	if c.Keep {
		p.Through = verb.AllThrough(c.Inputs[0].Schema)
	}
	for _, in := range c.Inputs {
		read := []string{}
		for _, column := range in.columns() {
			read = append(read, column.Name)
		}
		p.Columns = append(p.Columns, read)
		p.Key = append(p.Key, in.By.Names)
		p.StateLayout.Inputs = append(p.StateLayout.Inputs, statelayout.Input{Key: in.By.Layout()})
		if in.Name == "" {
			in.By.Attach(p)
		} else {
			in.By.AttachNext(p)
		}
	}
	if c.ByClock {
		p.Class = operators.Arrival
		p.ReadsClock = !c.NoTimers || c.Expire > 0
	} else {
		p.Timing = verb.PointTiming(c.Lateness, 0)
		p.Timing.ReportsSilence = !c.NoTimers
		p.KeepsEventTime = true
	}
	return p, nil
}

// keyColumns returns the key columns of the output. A column is nullable if it is nullable in any input.
func (c Config) keyColumns() []columnar.Column {
	keys := slices.Clone(c.Inputs[0].By.Columns)
	for _, in := range c.Inputs {
		for i, column := range in.By.Columns {
			keys[i].Type.Nullable = keys[i].Type.Nullable || column.Type.Nullable
		}
	}
	return keys
}
