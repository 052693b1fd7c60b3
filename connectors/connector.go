// Package connectors defines the interfaces that sources and sinks implement, and their registry.
// A source is read in splits, from resumable positions. A sink makes each epoch's rows visible
// exactly once, or declares a weaker Guarantee.
//
// A connector is a package that registers a SourceSpec, a SinkSpec or both.
package connectors

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Errors that the engine branches on. Everything else stops the pipeline.
var (
	// ErrTransient: try again with backoff.
	ErrTransient = codec.ErrTransient
	// ErrOutOfRange: retention has deleted the data at the position.
	ErrOutOfRange = errors.New("position out of range")
	// ErrRecordRefused: the topic permanently rejects this record. A LogSink reports it as a row
	// error and continues.
	ErrRecordRefused = errors.New("the topic rejects the record")
	// ErrNoReplay: a Replayer cannot read this split again. The error that wraps it gives the
	// reason, and is shown after the source's name.
	ErrNoReplay = errors.New("cannot be read again")
)

// SetupError is a fault on the other side that only a person can correct. It stops the run.
type SetupError = codec.SetupError

// Transient returns an error that reads like err, and is also ErrTransient.
func Transient(err error) error { return transientError{err} }

type transientError struct{ error }

func (e transientError) Unwrap() []error { return []error{e.error, ErrTransient} }

// ---- sources ----

// SourceSpec declares a source verb. Package dsl handles the common keys format, schema and
// event_time; Fields declares the others.
type SourceSpec struct {
	Name    string
	Summary string
	Doc     string
	Fields  []spec.Field
	// The source reads the formats that are named in Formats or are of FormatKinds. With neither, it has
	// no `format`.
	Formats     []string
	FormatKinds codec.Kind
	Default     string // the default format
	// FormatFor, if set, returns the format that replaces Default for a source, or "". cfg may be invalid.
	FormatFor func(cfg spec.Config, declared *columnar.Schema) string
	// Record lists the metadata available to the common key `record`, if any. The source supplies
	// the parts named in Env.Record.
	Record  []Part
	Example string
	// Plan validates the configuration without side effects. It reports faults as *spec.Error.
	Plan func(SourceInput) (*SourcePlan, error)
	// Describer, if set, lets `millrace create` write the source's declaration.
	Describer *Describer
}

// Part is a piece of record metadata, such as the key.
type Part struct {
	Name string
	Type columnar.Type
	Doc  string
	// Members marks a part that users index by name: headers["trace"]. Env.Record and Type then
	// refer to one member, "headers.trace".
	Members bool
}

// SourceInput is the argument of SourceSpec.Plan.
type SourceInput struct {
	Name   string
	Config spec.Config
	Format Format           // the zero Format if the source has none
	Schema *columnar.Schema // the declared schema, or nil
	// Table marks the rows as table changes. A delete has Batch.Back and needs only key columns.
	Table bool
	Key   []string // the table's key columns; nil for a stream
	// History is set if the source holds every change since the table was created.
	History bool
}

// Format is a codec with its options, as the common key `format` gives it.
type Format struct {
	Name   string
	Config spec.Config
	// Default is set if the node has no such key.
	Default bool
}

// SourcePlan is a validated source.
type SourcePlan struct {
	Schema *columnar.Schema // of the rows
	// Bounded is set if every split is finite.
	Bounded bool
	// SplitsEvery is the split discovery interval; 0 selects the engine's default.
	SplitsEvery time.Duration
	// Rereads is set if a split supports independent concurrent Readers. If rows have no
	// Timestamps, the engine then looks ahead beyond the current Read to check `max_ahead`.
	Rereads bool
	// Changes is set if the source itself finds the row that a delete names, so that a tombstone
	// needs no column derived from its key.
	Changes bool
	// Whole is set for a table that is reread in full whenever it changes. Its rows have
	// Positions.Reading, and Read.Complete ends each reading.
	Whole bool
	// ReplaysAhead is set for a table whose Replayer yields its present rows, which may be ahead of the position.
	// The changes after the position must outrank those rows, by timestamp and by offset.
	ReplaysAhead bool
	// RowOptions names the options that, like those of a format, decide which rows the same data becomes.
	// After an edit of one, state can be rebuilt.
	RowOptions []string
	// Continuity, if set, notices changes of the other side, and continues after them.
	Continuity *Continuity
	// Origin optionally describes what the source reads. Its type is the connector's own;
	// the engine looks for optional interfaces on it.
	Origin any
	// Intake is set for a source that cannot seek; New then reads its intake.
	Intake *IntakePlan
	// Changefeed is set for a source that is read together with others of its database.
	Changefeed *ChangefeedPlan
	// New creates the source. want lists the columns used downstream (nil: all); the source may
	// skip decoding the others and leave them null.
	New func(env Env, want []string) (Source, error)

	// Guarantee is what the source promises about the other side's rows, and Condition what that rests
	// on, if anything: "within the session's expiry".
	Guarantee Guarantee
	Condition string
	// Check, if set, compares the declaration with the other side and changes nothing there. It returns
	// ErrTransient in an outage, and otherwise a *SetupError for each fault, joined. `lint --connect` and
	// every start call it. A start continues through an outage, so the source must also check when it connects.
	Check func(ctx context.Context, env Env) error
	// Cleanup, if set, removes what runs have left on the other side, and returns a sentence for each
	// thing. Its Env has no Ownership.
	Cleanup func(ctx context.Context, env Env) (removed []string, err error)
	// Leftovers, if set, is called after every source's Cleanup. It returns a sentence for each thing that
	// remains of sources that the pipeline no longer has, with the way to remove it.
	Leftovers func(ctx context.Context, env Env) ([]string, error)
}

// Env is the runtime environment that a worker provides to a connector.
type Env struct {
	Pipeline string
	Node     string
	// Dir is the base of relative paths: the command's working directory, except on a server.
	Dir string
	// Stdout is where the stdout sink prints; never closed by a connector.
	Stdout interface{ Write([]byte) (int, error) }
	// Logger receives non-fatal messages for the user. It may be nil.
	Logger *slog.Logger
	// Endless is set if any source is unbounded. Only then should a Whole source poll.
	Endless bool

	services *[]any // a pointer keeps Env comparable
}

// Record returns the names of the record parts that a source must supply; see Read.Record.
func (e Env) Record() []string {
	parts, _ := Service[connectorenv.RecordParts](e)
	return parts
}

// WithService returns a copy of e that offers a service, such as a client shared by the
// whole worker, to the connectors that ask for its type.
func (e Env) WithService(service any) Env {
	e.services = new(append([]any{service}, e.allServices()...))
	return e
}

// Service returns the most recently added service of type T, if there is one.
func Service[T any](e Env) (service T, ok bool) {
	for _, s := range e.allServices() {
		if service, ok = s.(T); ok {
			break
		}
	}
	return service, ok
}

func (e Env) allServices() []any {
	if e.services == nil {
		return nil
	}
	return *e.services
}

// Source finds splits and opens them.
type Source interface {
	// Splits lists the current splits, at startup and periodically. A split's ID never changes.
	Splits(ctx context.Context) ([]Split, error)
	// Open returns a Reader at pos, or at the configured start if pos is nil.
	Open(ctx context.Context, s Split, pos []byte) (Reader, error)
	Close() error
}

// Mark is an entry that is committed with a split's position.
type Mark struct {
	Key   string
	Value []byte // nil deletes the entry; valid until the next Read
}

// LagReporter is a Source that can count the records that wait to be read.
type LagReporter interface {
	// Lag returns about how many records follow each position; a nil position is the configured
	// start. The engine calls it every second, concurrently with Splits, Open and the readers.
	// Once it has failed for ten seconds, the pipeline's status is "retrying" until it succeeds.
	Lag(ctx context.Context, positions map[Split][]byte) (map[Split]int64, error)
}

// Replayer is a Source that can be read again, for an operator whose state is rebuilt.
type Replayer interface {
	// Replay returns a Reader that ends with io.EOF at the position until. If from is nil, it
	// yields everything that a pipeline at until has read and the source still holds. Otherwise
	// from is a position that such a Reader has returned.
	Replay(ctx context.Context, s Split, from, until []byte) (Reader, error)
	// Extent describes what Replay would read from nil. until is nil if nothing was read.
	Extent(ctx context.Context, s Split, until []byte) (Extent, error)
}

// Extent describes the replayable part of a split.
type Extent struct {
	Rows    int64     // approximate
	From    time.Time // when the first of them was written; zero if unknown
	Deleted int64     // approximate number of earlier rows that no longer exist
	Missing string    // names the files that held the deleted rows, if any
	Changed bool      // a Whole table is no longer the one that was read; Replay reads the new one
	Ended   bool      // a bounded split had been read to its end
}

// Split is one ordered part of a source: a topic's partition, a file.
type Split struct {
	ID        string // unique within the source
	Partition int32  // index for tie breaks
	// Incarnation changes when the data is deleted and recreated under the same ID. Zero
	// means unknown. The engine checks it only for a topic of the pipeline's log.
	Incarnation [16]byte
}

// Reader reads one split in order. One goroutine at a time calls it.
type Reader interface {
	// Read waits until rows arrive, ctx is done or at most Linger has passed. The result is valid
	// until the next call. A bounded split ends with io.EOF and no rows. After an error, the next
	// Read resumes at the same row.
	Read(ctx context.Context) (*Read, error)
	// Committed confirms that all rows before pos are durable. Calls may repeat or be skipped.
	Committed(ctx context.Context, pos []byte) error
	Close() error
}

// Read is the result of one Reader.Read.
type Read struct {
	// Batch holds the decoded rows, possibly none. The source always sets Batch.Pos.Offset; the
	// engine fills in EventTime and Before.
	Batch *columnar.Batch
	// Errors are the rows that did not decode, by ascending offset.
	Errors []DecodeError
	// Warning describes suspicious rows that did decode, such as times in January 1970. The engine
	// logs each distinct text once.
	Warning string
	// Next is the position after everything in this result.
	Next []byte
	// Timestamps holds each row's record timestamp (log append or create time) in microseconds, or
	// is nil if the source has none. A row with MinTime inherits the previous row's.
	Timestamps []int64
	// Record has a column for each name of Env.Record, in that order and Batch.Rows long.
	Record []arrow.Array
	// Complete numbers the reading that these rows finish, or is 0. See SourcePlan.Whole.
	Complete int64
	// KeepsMissing, with Complete, keeps the keys that the reading lacks, since its failed rows may have them.
	KeepsMissing bool
	// Marks are the entries that are set or deleted along with Next. Only built-in sources get them back.
	Marks []Mark
	// Partial is set if Next lies within a transaction of the other side. The epoch then waits for the
	// rest, as far as its limits allow.
	Partial bool
	// Truncated empties a table of one split before the rows of this result. TruncatedAt is its time, like
	// those in Timestamps.
	Truncated   bool
	TruncatedAt int64
	// Reread, with Truncated, replaces rows instead of emptying the table. Only built-in sources can set it.
	Reread *reread.Step
	// AtEnd is set if the reader is known to have caught up. It drives idle detection.
	AtEnd bool
	// Loaded is set once the reader has passed all that the split held when it was opened; AtEnd
	// implies it. A stream waits for it before it is joined with a table that the source feeds.
	Loaded bool
	// AsOf is a time, in microseconds, at which the split held nothing beyond Next, or MinTime while none is known.
	// Unless AtEnd is set, now() waits there. If a reader leaves it 0, now() waits for AtEnd, but only for a minute.
	AsOf int64
	// Bytes is the encoded size of the records, for statistics. If 0, the decoded size is used.
	Bytes int
	// Waited is how long the call waited for its first record. Statistics count the rest of the
	// call as work, unless it has no records.
	Waited time.Duration
}

// DecodeError describes an input record that failed to decode.
type DecodeError struct {
	Offset int64
	Raw    []byte // the record's bytes; valid until the next Read
	Key    []byte // a log record's key; valid until the next Read
	Err    error
	Trace  []byte // its trace context, if any, as in columnar.Traces; valid until the next Read
}

// ---- sinks ----

// Guarantee is what a connector promises under crashes.
type Guarantee uint8

// The guarantees, strongest first.
const (
	// ExactlyOnce: part of the epoch's transaction, or staged and committed by it.
	ExactlyOnce Guarantee = iota
	// AtLeastOnce: a crash may repeat the last epoch's rows.
	AtLeastOnce
	// AtMostOnce: a crash may lose the last epoch's rows.
	AtMostOnce
)

func (g Guarantee) String() string {
	return [...]string{"exactly once", "at least once", "at most once"}[g]
}

// SinkSpec declares a sink verb. Package dsl handles the common keys key and format.
type SinkSpec struct {
	Name    string
	Summary string
	Doc     string
	Fields  []spec.Field
	// Formats, FormatKinds and Default are as in SourceSpec.
	Formats     []string
	FormatKinds codec.Kind
	Default     string
	Example     string
	// Tables is set if the sink applies upserts and deletes (rows with Batch.Back). Other sinks
	// receive table changes with a leading column `change`: ChangeSet or ChangeDelete.
	Tables bool
	Plan   func(SinkInput) (*SinkPlan, error)
}

// The values of the column `change`.
const (
	ChangeColumn = "change"
	ChangeSet    = "set"
	ChangeDelete = "delete"
)

// SinkInput is the argument of SinkSpec.Plan.
type SinkInput struct {
	Name   string
	Config spec.Config
	Format Format
	Schema *columnar.Schema // of the rows that arrive
	Key    []spec.Value     // the common key `key`: column names, checked to exist
	Table  bool             // the input is a table with key Key, which is empty for a single-row table
	// Groups names the columns by which the last keyed operator has grouped the rows, if they still
	// have them. Rows of different groups arrive in no fixed order.
	Groups []string
}

// SinkPlan is a validated sink. Exactly one of Log, Staged, AfterCommit and Outbox is set.
type SinkPlan struct {
	Guarantee Guarantee // with AfterCommit, the zero value means AtMostOnce
	Topic     string    // of a log sink, for explain and for creating the topic
	// Target tells the place that another sink writes to from other places of its verb, as a file's
	// path does, without a server's address or a secret. A table is written whole to a new target.
	// If it is empty, the sink's name stands for its target.
	Target string
	// TopicPrefix is set in place of Topic by a log sink whose rows choose their topics. All begin with
	// it, and the sink creates them.
	TopicPrefix string
	// PlacedBy names a column outside a table's key whose values stand for different parts of the target.
	// An update that changes it reaches the sink as a delete with the old value, and then the new row.
	PlacedBy string
	// Format, if set, is the one that the sink has chosen in place of its default, for explain.
	Format string
	// Warnings are lint findings for a valid configuration.
	Warnings spec.Errors

	// Log creates a sink that writes into the epoch's transaction.
	Log func(Env) (LogSink, error)
	// Staged creates a two-phase commit sink.
	Staged func(Env) (StagedSink, error)
	// AfterCommit creates a sink that delivers rows once the epoch has committed.
	AfterCommit func(Env) (AfterCommitSink, error)
	// Outbox describes a sink that gets committed rows until it has delivered them.
	Outbox *OutboxPlan

	// Condition and Check are as in SourcePlan.
	Condition string
	Check     func(ctx context.Context, env Env) error
}

// AfterCommitSink delivers rows after their epoch has committed. A crash in between loses them.
type AfterCommitSink interface {
	// Write keeps a copy of the rows, encoded.
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	// Committed delivers what was written since the last Committed or Aborted. After ErrTransient
	// or a network error it must keep the rows that it has not delivered: the engine calls it again
	// until it succeeds, and the pipeline waits. Any other error ends the run.
	Committed(ctx context.Context) error
	// Aborted discards those rows.
	Aborted()
	Close() error
}

// Linger is the longest that Reader.Read waits without rows.
const Linger = 100 * time.Millisecond
