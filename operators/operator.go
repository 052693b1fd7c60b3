// Package operators defines the contract for the processing steps between a source and a sink: what
// an operator declares (Spec, Plan), how it runs (Operator) and how it is looked up (Registry).
//
// An operator registers one Spec, from which its YAML parsing, validation, defaults,
// documentation and JSON Schema are derived. The built-in operators are in
// operators/builtin; examples/custom-operator shows how to add your own.
package operators

import (
	"errors"
	"log/slog"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// Class is an operator's determinism guarantee: what stays the same under any partition interleaving,
// batch size, crash, rescale or replay. A pipeline has the weakest class of its nodes.
type Class uint8

// The classes, strongest first.
const (
	// Exact: the same rows.
	Exact Class = iota
	// Convergent: the last value of each key is the same.
	Convergent
	// Arrival: depends on the order of arrival, or may; see Plan.Class.
	Arrival
)

func (c Class) String() string { return [...]string{"exact", "convergent", "arrival"}[c] }

// Spec declares an operator and its YAML configuration.
type Spec struct {
	Name    string       // the operator's YAML key (its verb)
	Summary string       // one sentence
	Doc     string       // Markdown, may be long
	Fields  []spec.Field // the configuration keys
	Inputs  []string     // named inputs for `from: {left: a}`; nil means one unnamed input
	Example string       // YAML of one node, shown in the docs and parsed by a test
	// Tables declares that the operator accepts tables, so Process may receive retractions (see
	// columnar.Batch.Back). Otherwise a table input is rejected. A stateless operator only has
	// to forward Back with each row.
	Tables bool

	// Plan validates the configuration against the input schemas. It must have no side effects.
	// Return errors as *spec.Error or spec.Errors, so that they carry a position.
	Plan func(PlanInput) (*Plan, error)
}

// PlanInput is the argument of Spec.Plan.
type PlanInput struct {
	Name      string             // the node's name
	Inputs    []*columnar.Schema // in the order of Spec.Inputs
	EventTime []bool             // whether each input carries event time
	Tables    []*Table           // per input; nil for a stream
	Config    spec.Config

	// Offers is for the built-in operators, and not supported.
	traits.Offers
}

// Table describes an input or output whose rows are valid until they are replaced.
type Table struct {
	// Key names the columns that uniquely identify a row. Empty means that the table has at most one row.
	// Nil means that it has no key, for instance because a key column was dropped.
	Key []string
}

// Plan is a checked operator, ready to be instantiated any number of times.
type Plan struct {
	Output  *columnar.Schema            // schema of the main port
	Ports   map[string]*columnar.Schema // side outputs; the engine owns "late" and "errors"
	Columns [][]string                  // per input, the columns that are read; nil means all
	// PassesThrough declares that output rows are unchanged input rows. An input column not in
	// Columns is then needed only if it is needed downstream.
	PassesThrough bool
	// InPlace declares that a stateless operator moves no row: it emits its input batch with
	// other columns or a smaller selection. It can then run on a source table's changes.
	InPlace bool
	// Through maps, per input, each output column that is passed through unchanged to its input
	// name. Such a column is needed only if it is in Columns or needed downstream.
	Through []map[string]string
	// Table is set if a keyed operator emits a table. A stateless operator inherits it from its
	// input, and sets it only to change or remove the key.
	Table *Table

	// Class is the operator's class. Its zero value means Exact only for a stateless operator, one
	// with Timing, or if SetClass is true; any other is taken to be Arrival.
	Class    Class
	SetClass bool

	MayFail bool   // whether Process may report row errors
	Keeps   string // for explain: what input is retained, and for how long
	Notes   []Note // one for each expression: explain shows them, and a change of one is an edit

	// Positions requests Batch.Pos, for instance to break ties. An operator that emits at most
	// one row per input row should request it and pass it on; behind any other, Pos is nil.
	Positions bool
	// Warnings are lint findings for a valid configuration.
	Warnings spec.Errors

	// Key names the grouping columns of each input; the engine routes equal keys to the same
	// instance. Nil means stateless, with an instance per source partition or task. An empty
	// non-nil list means one global key.
	Key [][]string

	// Timing is set by a keyed operator that uses event time.
	Timing *Timing
	// Corrected is set in place of Timing by an operator whose windows never close, so that its results are a table. It only
	// describes those windows.
	Corrected *Timing
	// Combine is set by a keyed operator whose rows can be reduced before they travel to its tasks.
	Combine *Combining

	// StateVersion and StateLayout identify the state's format: a change of either
	// makes old state unusable, except for the versions that OldestState admits.
	StateVersion int
	StateLayout  Layout
	// OldestState is the oldest readable version of the same layout; 0 means only StateVersion.
	OldestState int
	// ReadsLayout, if not nil, admits state of another StateLayout. It returns nil if the operator can
	// read that state, and otherwise says what has changed and what to do. The stored layout is then
	// replaced by StateLayout, although the values are as they were.
	ReadsLayout func(stored Layout) error

	// KeepsEventTime declares that output rows keep the event time of an input row (filter,
	// map) or get one from the operator (aggregate on_close: end - 1).
	KeepsEventTime bool
	// KeepsTraces declares that Batch.Traces matches the rows of every emitted batch. That holds
	// for a copy of the input batch with other columns or another selection; an operator that
	// moves rows uses Traces.Gather. Otherwise the engine emits the rows without trace contexts.
	KeepsTraces bool

	// New creates an instance. It is called once per task, and again after an abort.
	New func() (Operator, error)

	// Traits is for the built-in operators, and not supported.
	traits.Traits[Plan]
}

// PassesTimes reports whether output rows have the time of an input row while the operator
// itself has no use for it. Such an operator passes Batch.Before on with Batch.EventTime, so that
// a later one can decide lateness.
func (p *Plan) PassesTimes() bool {
	return p.Key == nil || p.KeepsEventTime && p.Timing == nil && !p.RisingTimes
}

// Layout tells what an operator's state means. Your own operator sets only Format, to any text that changes when the
// stored state can no longer be read:
//
//	StateLayout: operators.Layout{Format: "counts"}
//
// The other fields describe the state of the built-in operators, and may change in any release.
type Layout = statelayout.Layout

// Note is one of an operator's expressions. All fields but Mode are hashed into the stored fingerprints, so they hold
// no prose. String words the note.
type Note struct {
	Name  string // the column that it computes, or a fixed key for its use, such as "filter"
	Text  string // the expression: kind == "click"
	Exact bool   // its literals are decimals, and floats would give other results
	Zone  string // the time zone that its result depends on, UTC if none; "" means the pipeline's
	Mode  string // "columns" or "rows"
}

// String returns the note as explain shows it.
func (n Note) String() string {
	text := n.Text
	if n.Name != "" {
		text = n.Name + ": " + text
	}
	if n.Exact {
		text += " (literals as decimals)"
	}
	return statelayout.Reword(text)
}

// Timing describes how a keyed operator uses event time. All values are microseconds.
type Timing struct {
	// FirstEnd returns the earliest exclusive end of any result that could contain a row with
	// event time t; it must be monotonic. The row is late unless its source partition's
	// watermark before it is below FirstEnd(t)+Lateness.
	FirstEnd func(t int64) int64
	// FirstStart, if set, returns the start of the window that ends at FirstEnd(t). Windows then all start at different times.
	FirstStart func(t int64) int64
	Lateness   int64
	// Hold is subtracted from the watermark that is passed downstream.
	Hold int64
	// Reach, unless 0, promises that a row of a stream with event time t has no effect on state or on
	// further results once the watermark has passed t+Reach+Lateness. A rewind can then do without older input.
	Reach int64
	// Grid, unless empty, identifies the bounds of fixed windows. Results of different grids must not be added up.
	Grid string
	// Gap, unless 0, is the time without rows that ends a session.
	Gap int64
	// ReportsSilence is set if the operator emits results because rows have not come, as a timeout does. Its endless sources
	// must then state `on_silence`.
	ReportsSilence bool

	// FormerLayout, unless nil, is a StateLayout whose windows lie on another grid, and which
	// Plan.ReadsLayout accepts. Before any instance is created, the engine calls KeepFormer with the latest event
	// time in that state, or MinTime if there never was any. The windows that hold it keep their grid.
	FormerLayout *Layout
	KeepFormer   func(latest int64)
}

// Operator is one running instance. All calls come from one goroutine.
//
// An error or panic aborts the epoch. The engine then replays the epoch row by row and
// routes the offending row to the error port. An operator must not retain a batch, or
// memory borrowed from its Context, after a call returns.
type Operator interface {
	// Open is called once, before anything else. State from an earlier epoch is
	// already in place.
	Open(ctx *Context) error
	// Process handles one batch from the given input.
	Process(input int, b *columnar.Batch, out Output) error
	// Timer is called for each timer set through Context.State whose time is <=
	// the watermark, in (time, key) order, before Watermark.
	Timer(partition int32, key []byte, t int64, out Output) error
	// Watermark signals that no row with event time < t will follow. t never decreases; columnar.MaxTime
	// means the end of input. Rows emitted here precede the watermark downstream. See also ErrUnfinished.
	// Timers that are too many for one epoch fire in several, each of which ends with a call of Watermark.
	Watermark(t int64, out Output) error
	// Close releases what Open acquired. It is also called after an abort.
	Close() error
}

// ErrUnfinished may be returned by Watermark, once Context.State.EpochFull,
// to emit a large result in steps. The call must have made progress, and stored it per state partition. The
// engine holds the watermark back, commits, and repeats the call: after an abort or a restart on a new
// instance, which can have other partitions, and possibly with a later time. Rows can arrive in between.
var ErrUnfinished = errors.New("the operator continues in the next epoch")

// EpochFlusher is an Operator that needs to flush at the end of every epoch.
type EpochFlusher interface {
	// FlushEpoch is called after the epoch's last row and before its state changes are written.
	// Rows emitted here belong to the epoch. It may return ErrUnfinished once it has stored what is left. No
	// source is then read until a later call returns nil. An operator that reads and emits only tables passes
	// the end of input on no earlier; any other must hold its watermarks back itself.
	FlushEpoch(out Output) error
}

// Forecaster is an Operator that knows when the watermark can next make it emit. Workers that share a pipeline
// rest until then, and the watermark of a silent source stands still. Otherwise that follows the clock while the
// operator has state, which makes delayed rows late.
type Forecaster interface {
	// NextDue returns a watermark below which the operator emits nothing unless it gets a row: columnar.MaxTime
	// if no result waits, columnar.MinTime if it cannot tell. Too early a time has the costs above; too late a
	// time delays results. It is called between epochs, when no call is unfinished, and changes no state.
	NextDue() int64
}

// TableScanner is an Operator that emits a table and can list all of its rows from state. When a
// pipeline is edited behind such a table, the engine brings sinks and other tables up to date from
// that list. Without it, the input must be read again.
type TableScanner interface {
	// ScanTable emits each current row of this instance once, in any order, and changes no state.
	// It is called between epochs.
	ScanTable(out Output) error
}

// Context holds the resources that an instance may use until it is closed.
type Context struct {
	Name  string           // the node's name
	State *statestore.View // state of this operator in this task; nil for stateless ones
	// Wanted lists, per input of a keyed operator, the columns needed by it or downstream; nil
	// means all. Other columns may be nil in batches and need not be stored.
	Wanted *[][]string // a pointer keeps Context comparable

	// Logger and Counters are nil for an instance that only reads state. Use Log and Counter.
	Logger   *slog.Logger
	Counters *Counters
}

// Log returns the pipeline's logger, with the node's name.
func (c *Context) Log() *slog.Logger {
	if c.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return c.Logger
}

// Counter returns one of the node's counters, which are metrics. The result can be kept.
func (c *Context) Counter(name string) *Counter {
	if c.Counters == nil {
		return &Counter{}
	}
	return c.Counters.Named(name)
}

// WantedOf returns Wanted for one input.
func (c *Context) WantedOf(input int) []string {
	if c.Wanted != nil && input < len(*c.Wanted) {
		return (*c.Wanted)[input]
	}
	return nil
}

// Output receives an operator's results. It borrows a batch only for the duration of the call.
type Output interface {
	// Emit sends rows to the main port.
	Emit(b *columnar.Batch) error
	// EmitTo sends rows to a side output declared in Plan.Ports.
	EmitTo(port string, b *columnar.Batch) error
	// RowError sends a row to the error port with its cause; the operator must not also emit it. row is a
	// physical index into b, the batch passed to Process. In Timer and Watermark, b instead has the
	// Output schema and holds the failed result, with nulls for missing values, or holds a buffered row.
	RowError(b *columnar.Batch, row int32, cause error)
}
