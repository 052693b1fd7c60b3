package dsl

import (
	"crypto/sha256"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Graph is a checked pipeline: data that the engine runs and explain prints. It
// is immutable once Parse has returned it.
//
// Invariants:
//  1. Nodes is in topological order: every Edge points to an earlier node.
//  2. Every source has a Source, every operator an Op, every sink a Sink.
//  3. Names are unique among sources and operators, and among sinks. They have no dots.
//  4. At least one source and one sink exist.
//  5. A topic has one source at most: a group has one offset per partition.
//  6. No late rows reach an operator with Timing again.
type Graph struct {
	Name        string // [a-z0-9][a-z0-9_-]*, at most 100 characters
	Description string
	Path        string // the file it was read from, as given
	Nodes       []*Node
	Zone        *time.Location // default for windows, time functions and times in text
	Options     Options
	OnError     Policy   // the pipeline's default; each node has its effective policy
	Tests       []Test   // checked for names, not run
	Charts      []Chart  // in the order of the file; no result depends on them
	Variables   []string // the names of the environment variables in the file, sorted
	Used        []string // the paths of the other files that $use has read, sorted

	hidden    redactor            // see Hide
	files     *secretFiles        // likewise; nil unless the graph was parsed
	excerpts  map[spec.Pos]string // see YAML
	text      []byte              // of the file, expanded if it takes values from elsewhere
	getenv    func(string) (string, bool)
	expansion [sha256.Size]byte // see SameExpansion

	workersPos    spec.Pos    // of options.workers
	chartWarnings spec.Errors // for Lint

	parseAs func(variant) (*Graph, error) // parses the file again
	variant variant
}

// Kind is a node's role in the graph.
type Kind uint8

// The kinds of node.
const (
	Source Kind = iota
	Operator
	Sink
)

func (k Kind) String() string { return [...]string{"source", "operator", "sink"}[k] }

// Node is one source, operator or sink.
type Node struct {
	Name        string
	Kind        Kind
	Verb        string // the registered name: topic, filter, stdout
	Pos         spec.Pos
	Description string
	Was         string // previous name, whose state the node keeps; "" if none
	PartOf      string // the sql operator that it is a part of, or ""; the last part has that name too
	Parallelism int    // tasks; 0 leaves it to the engine
	OnError     Policy // the effective policy, defaults resolved

	// Inputs are the edges that end here, per input of the verb (sources have
	// none, sinks one). Several edges on one input merge rows of equal schema.
	Inputs [][]Edge

	Config spec.Config
	Format connectors.Format // of sources and sinks; zero where the verb has none

	// Schema is the schema of the main port, or of a sink's input.
	Schema *columnar.Schema
	// Ports are the schemas of the other ports, by name: "errors" on sources
	// and operators, "late" on operators, and what Op.Ports declares.
	Ports map[string]*columnar.Schema
	// Record computes a source's trailing columns from record metadata; nil if it has none.
	Record *Record
	// LatePorts lists the ports for late rows, per input: "late" if all inputs have the same
	// columns, and "<input>_late" if the inputs are named.
	LatePorts [][]string
	// OnLate is what happens to an operator's late rows if nothing reads their late port.
	OnLate LateAction
	// TakesCorrections is set if a sink gets a table only because the windows upstream are corrected.
	TakesCorrections bool
	// HasEventTime is set if rows of the main port, or of a sink's input, carry event time.
	HasEventTime bool
	// EventTime configures a source's event time; nil if it has none.
	EventTime *EventTime
	// TableWait is set if a source's event_time states idle or `on_silence: wait`. A table source without a time column
	// can state those too, and then has no EventTime.
	TableWait *TableWait
	// RecordTimes is set if a source has no event time but a downstream node needs record timestamps.
	RecordTimes bool
	// History is set if a table source has its full history. Otherwise its contents when first
	// read also apply to all earlier times: each key's last row, or its first for operators.Plan.Dated.
	History bool
	// Table is set if the main port, or a sink's input, is a table.
	Table *operators.Table
	// Dating describes the rows of the main port, or a sink's input.
	Dating Dating
	// ByWindow is set on an operator that reads tables of windows, and has the window in its key.
	ByWindow *ByWindow
	// DecidesLate is set on the first operator with Timing on a row's path. Rows are classified as
	// accepted or late here, by Batch.Before, and never again downstream.
	DecidesLate bool

	// Want lists the columns of a source that anything downstream reads, in schema
	// order, its event time included; nil means all. After WithFinal an unnest of a stream has it too.
	Want []string
	// repeated is what WithFinal makes the Want of an unnest.
	repeated []string
	// Needs lists, per input of a keyed operator, the columns that it or anything downstream
	// reads, in schema order; nil, as a whole or for an input, means all.
	Needs [][]string
	// NeedPos is set if batches on the main port must keep Batch.Pos, because a downstream node
	// before the next exchange can fail on a row.
	NeedPos bool
	// StampedBy names the sources whose column for the time of arrival decides the results of a keyed operator or a sink.
	StampedBy []string

	// Key lists a sink's key columns, all of which exist. It is empty but not nil for `key: []`.
	Key []spec.Value
	// MaxAge is the age in event time beyond which a sink skips a row; 0 means no limit.
	MaxAge time.Duration
	// Forwards lists the topics whose records pass this node on their way to a sink with `forward`.
	Forwards []string

	Source *connectors.SourcePlan
	Op     *operators.Plan
	Sink   *connectors.SinkPlan

	singleWrite *spec.Error        // of a sink that needs its table written once: the error for any other run
	tableKey    []string           // of a table source
	results     results            // like Dating
	finality    finality           // likewise
	inputTables []*operators.Table // of an operator in the file, per input; nil for a stream
	query       *query             // of an sql operator and its parts
	part        *queryPart         // of the parts
}

// IsLate reports whether a port carries late rows.
func (n *Node) IsLate(port string) bool {
	return slices.ContainsFunc(n.LatePorts, func(ports []string) bool { return slices.Contains(ports, port) })
}

// Edge is where an input's rows come from.
type Edge struct {
	// From is the upstream node. Nil means the pipeline's `errors` port, which collects the error
	// rows of every node whose `<name>.errors` port is unread.
	From *Node
	// Port is "" for the main port, "late", "errors" or a port of the operator.
	Port string
}

// Schema returns the schema of the rows on the edge.
func (e Edge) Schema() *columnar.Schema {
	switch {
	case e.From == nil:
		return ErrorSchema
	case e.Port == "":
		return e.From.Schema
	}
	return e.From.Ports[e.Port]
}

// EventTime configures a source's event time and watermark.
type EventTime struct {
	Pos spec.Pos
	// Field is the timestamp column that holds it; "" if Expr gives it. A row
	// without one (null) is an error row.
	Field string
	// Expr is an expression of type timestamp over the source's columns; Program is
	// what it compiles to. Nil if Field gives the event time.
	Expr    spec.Value
	Program *expr.Program
	// Arrival is set if a row's event time is when it is read. All else but Pos and Column is then zero.
	Arrival bool
	// Column names a column that the source adds to hold the time that Expr or Arrival gives, or is "". It comes
	// last in the source's Schema.
	Column string
	// OutOfOrder is how far rows may lag behind the highest event time seen
	// without being late.
	OutOfOrder time.Duration
	// Idle is how long a split must have been at its end before its watermark
	// follows the other splits or the clock; 0 is `never`.
	Idle time.Duration
	// Waits is set unless the file has `on_silence: advance`: idle splits follow neither the clock nor other sources.
	Waits bool
	// SilenceStated records whether the file sets on_silence.
	SilenceStated bool
	// MaxAhead is how far event time may lie after the record's own log timestamp, or jump ahead of the rows around it,
	// before the row is an error; 0 means no limit.
	MaxAhead time.Duration
	// DatedAhead is a stated `max_ahead: unlimited`: a row moves the watermark however far ahead it is dated.
	DatedAhead bool

	// Closes is set if the file asks for final results, with OutOfOrder, Idle, Waits or Arrival.
	Closes     bool
	hasOptions bool // the file states more than Field

	// Stated and IdleStated record whether the file sets OutOfOrder and Idle.
	Stated, IdleStated bool
}

// StatesWait reports whether the file has `on_silence: wait`. Only that, and not the default, switches on what costs more.
func (et *EventTime) StatesWait() bool { return et.Waits && et.SilenceStated }

// TableWait says how long a join by time waits for the changes of a table source.
type TableWait struct {
	// Idle is how long a split must have been at its end before the table counts as complete; 0 is `never`.
	Idle time.Duration
	// Waits is `on_silence: wait`: only later changes show that the table is complete.
	Waits bool
}

// Action is what happens to a row that fails.
type Action uint8

// The actions.
const (
	Fail  Action = iota // stop the pipeline, naming the row
	Route               // send it to the error port
	Drop                // count it and continue
)

func (a Action) String() string { return [...]string{"fail", "route", "drop"}[a] }

// Policy is what happens to rows that fail at a node.
type Policy struct {
	Action Action
	// MaxRate is the fraction of a node's rows, 0 to 1, that may fail before the pipeline stops.
	// It covers the whole run and applies after PolicyMinRows rows. 0 means no limit.
	MaxRate float64
}

// PolicyMinRows is how many rows a node must have seen before Policy.MaxRate is
// applied: below it one bad row would be too large a share.
const PolicyMinRows = 1000

// defaultStateMemory is Options.StateMemory for a file without state_memory.
const defaultStateMemory = 256 << 20

// Options are the pipeline's `options`, defaults filled in.
type Options struct {
	StatePartitions     int           // number of key partitions; fixed for the pipeline's life
	EpochMin            time.Duration // shortest time before an epoch commits because its input has caught up
	EpochMax            time.Duration // longest time before an epoch commits
	UncommittedMaxBytes int64         // output size at which an epoch commits
	Checkpoint          time.Duration // how often state is written back
	StateMemory         int64         // bytes of live state per worker
	MaxSkew             time.Duration // how far a split may run ahead in event time; 0 is no limit
	Workers             int           // how many workers share the pipeline at most; 0 if the file does not say, which means 1

	// CommitInterval is the mean time between sustained commits while the input has caught up. It is 0, for no
	// limit but EpochMin, if the file sets that.
	CommitInterval time.Duration
	// EpochWithoutOutput is how long such an epoch lasts if nothing waits for it. It is EpochMax if the file sets that.
	EpochWithoutOutput time.Duration
	// CheckpointStateBytes is the size on disk up to which state is written back every Checkpoint. Larger state
	// waits longer, in proportion. It is 0, for the same interval at any size, if the file sets Checkpoint.
	CheckpointStateBytes int64
	// StateMemoryUnset is true if the file does not set state_memory. The process may then give the state a budget
	// that suits the machine. Epochs and buffers still derive from at most StateMemory.
	StateMemoryUnset bool
}

// allWorkers is Options.Workers for `workers: all`.
const allWorkers = math.MaxInt32
