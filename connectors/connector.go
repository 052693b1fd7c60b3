// Package connectors is the contract between Millrace and the outside: how a
// source is read in splits from positions, how a sink makes an epoch's rows
// visible exactly once (or says that it cannot), and how both are found.
//
// A connector is one folder that registers a SourceSpec, a SinkSpec or both.
package connectors

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Errors that the engine branches on. Everything else stops the pipeline.
var (
	// ErrTransient: try again with backoff.
	ErrTransient = errors.New("transient")
	// ErrOutOfRange: the position is no longer there (retention overtook it).
	ErrOutOfRange = errors.New("position out of range")
	// ErrRecordRefused: the topic does not take this record, however often it is sent.
	// A LogSink reports it as the row's error and goes on.
	ErrRecordRefused = errors.New("the topic does not take the record")
	// ErrNoReplay: a Replayer cannot read this split again. The error that wraps it gives the
	// reason, and is shown after the source's name.
	ErrNoReplay = errors.New("cannot be read again")
)

// ---- sources ----

// SourceSpec declares a source verb. The common keys format, schema and
// event_time are the dsl's; the rest stands in Fields.
type SourceSpec struct {
	Name    string
	Summary string
	Doc     string
	Fields  []spec.Field
	Formats []string // the formats it reads; nil means it makes rows itself and has no `format`
	Default string   // the default format
	// Record is what the records have beside their value, for the common key `record`;
	// nil if there is nothing. The source brings what Env.Record names.
	Record  []Part
	Example string
	// Plan checks the configuration; no effects. Faults are *spec.Error.
	Plan func(SourceInput) (*SourcePlan, error)
}

// Part is something that a record has beside its value, such as its key.
type Part struct {
	Name string
	Type columnar.Type
	Doc  string
	// Members says that there are many, each with a name of the user's: headers["trace"].
	// Env.Record and Type are then about one of them, "headers.trace".
	Members bool
}

// SourceInput is what a source's Plan may look at.
type SourceInput struct {
	Name   string
	Config spec.Config
	Format Format           // the zero Format if Formats is nil
	Schema *columnar.Schema // what the pipeline declares; nil if it declares none
	// Table says that the rows are changes of a table. A row that deletes the one of its key has
	// Batch.Back, and needs values in the columns of the key only.
	Table bool
	Key   []string // the columns by which the table's rows are known; nil for a stream
	// History says that the source has every change of the table since the beginning.
	History bool
}

// Format is a codec with its options, as the common key `format` gives it.
type Format struct {
	Name   string
	Config spec.Config
}

// SourcePlan is a checked source.
type SourcePlan struct {
	Schema *columnar.Schema // of the rows
	// Bounded says that every split ends by itself.
	Bounded bool
	// SplitsEvery is how often the engine asks for new splits; 0 leaves it to the engine.
	SplitsEvery time.Duration
	// Rereads says that a split can be opened while another Reader of it is open, and that
	// neither notices the other. Where rows have no Timestamps, the engine then looks ahead
	// for `max_ahead`; without it, no further than the rows of one Read.
	Rereads bool
	// Changes says that the rows are changes of a table and tell deletes themselves, so that a
	// record without a value needs no column that is made of its key.
	Changes bool
	// Whole says that the rows are a table that is read whole whenever it has changed: they
	// have Positions.Reading, and Read.Complete ends each reading.
	Whole bool
	// Origin optionally describes what the source reads. Its type is the connector's own;
	// the engine looks for optional interfaces on it, such as LogOrigin.
	Origin any
	// Deprecated: Set Origin to a topic.Origin, and read it with LogTopic.
	Topic string
	// New makes the source. want lists the columns that are read downstream (nil:
	// all); the others may be left out of decoding, and are null columns then.
	New func(env Env, want []string) (Source, error)
}

// Env is what a connector may use of its worker.
type Env struct {
	Pipeline string
	Node     string
	// Deprecated: Use topic.Cluster to get it and WithService to set it.
	Cluster client.Cluster
	// Dir is what relative paths are relative to: the working directory of the
	// command, unless the pipeline runs on a server.
	Dir string
	// Stdout is where the stdout sink prints; never closed by a connector.
	Stdout interface{ Write([]byte) (int, error) }
	// Logger takes what a user should know of while the pipeline runs on; nil: nobody does.
	Logger *slog.Logger
	// Record names the parts of a record that a source has to bring; see Read.Record.
	Record []string
	// Endless says that the pipeline has a source that never ends. Only then is it worth
	// looking again at one that is Whole.
	Endless bool

	services []any
}

// WithService returns a copy of e that offers a service, such as a client shared by the
// whole worker, to the connectors that ask for its type.
func (e Env) WithService(service any) Env {
	if c, ok := service.(client.Cluster); ok {
		e.Cluster = c // older connectors read and replace the field
	} else {
		e.services = append([]any{service}, e.services...)
	}
	return e
}

// Service returns the most recently added service of type T, if there is one.
func Service[T any](e Env) (service T, ok bool) {
	for _, s := range append([]any{e.Cluster}, e.services...) {
		if service, ok = s.(T); ok {
			break
		}
	}
	return service, ok
}

// Source finds splits and opens them.
type Source interface {
	// Splits lists what there is to read. The engine calls it at the start and
	// from time to time; a split keeps its ID for ever.
	Splits(ctx context.Context) ([]Split, error)
	// Open reads a split from pos; nil means from where the configuration says a
	// new pipeline starts.
	Open(ctx context.Context, s Split, pos []byte) (Reader, error)
	Close() error
}

// Resumer is a Source whose splits depend on what was read, such as files that get other
// names.
type Resumer interface {
	// Resume is called before each Splits, with the last committed position of every split
	// that the source ever had, by the split's ID.
	Resume(committed map[string][]byte)
}

// Replayer is a Source that can be read again, for an operator whose state is rebuilt.
// A Resumer is also asked for splits that it no longer lists, unless it is Whole.
type Replayer interface {
	// Replay opens a split for a Reader that ends (io.EOF) at the position until. From nil it
	// brings all that a pipeline has read that stands there, as far as the source still has it.
	// Any other from is a position that such a Reader has returned.
	Replay(ctx context.Context, s Split, from, until []byte) (Reader, error)
	// Extent is what Replay would read from nil. Until is nil if nothing was read.
	Extent(ctx context.Context, s Split, until []byte) (Extent, error)
}

// Extent is how much there is to read again of a split.
type Extent struct {
	Rows    int64     // about
	From    time.Time // when the first of them was written; zero if unknown
	Deleted int64     // rows in front of them that are no longer there, about
	Missing string    // names the files that held the deleted rows, if any
	Changed bool      // a Whole table is no longer the one that was read; Replay reads the new one
	Ended   bool      // a bounded split had been read to its end
}

// Split is one ordered part of a source: a topic's partition, a file.
type Split struct {
	ID        string // unique within the source
	Partition int32  // index for tie breaks
	// Incarnation changes when the data is deleted and recreated under the same ID. Zero
	// means unknown. The engine checks it only for a source with a LogOrigin.
	Incarnation [16]byte
	// Deprecated: Use Incarnation.
	TopicID [16]byte
}

// Reader reads one split in order. One goroutine at a time calls it.
type Reader interface {
	// Read waits for rows, ctx or its own linger (at most 100 ms), whichever is
	// first. The result is lent until the next call. io.EOF (with no rows) is the
	// end of a bounded split. Reading again after an error starts at the same row.
	Read(ctx context.Context) (*Read, error)
	// Committed says that everything before pos is durable downstream. Repeatable;
	// may be skipped.
	Committed(ctx context.Context, pos []byte) error
	Close() error
}

// Read is the result of one Reader.Read.
type Read struct {
	// Batch holds the rows that decoded; Rows may be 0. Batch.Pos.Offset is always
	// set here. EventTime and Before are the engine's to fill.
	Batch *columnar.Batch
	// Errors are the rows that did not decode, by ascending offset.
	Errors []DecodeError
	// Warning says what is odd about rows that did decode, such as times of January
	// 1970; "" if nothing is. The engine logs the same text once.
	Warning string
	// Next is the position after everything in this result.
	Next []byte
	// Timestamps are the records' own timestamps (log append or create time,
	// microseconds), Batch.Rows long, or nil if the source has none. MinTime is none: the
	// row's is then that of the row before it.
	Timestamps []int64
	// Record has a column for each name of Env.Record, in that order and Batch.Rows long.
	Record []arrow.Array
	// Complete is the number of the reading that ends with these rows; 0: none does. See
	// SourcePlan.Whole.
	Complete int64
	// AtEnd says that the position equals the end of the log as the last fetch saw
	// it; what idleness is measured by. False if unknown.
	AtEnd bool
}

// DecodeError is one input record that is not a row.
type DecodeError struct {
	Offset int64
	Raw    []byte // the record's bytes, lent
	Key    []byte // a log record's key, lent
	Err    error
}

// ---- sinks ----

// Guarantee is what a sink promises under crashes.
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

// SinkSpec declares a sink verb. The common keys key and format are the dsl's.
type SinkSpec struct {
	Name    string
	Summary string
	Doc     string
	Fields  []spec.Field
	Formats []string
	Default string
	Example string
	// Tables says that the sink replaces and deletes rows: of a table it gets rows to set, and
	// rows that are gone, which have Batch.Back. Others get each change as a row with a first
	// column `change`, ChangeSet or ChangeDelete.
	Tables bool
	Plan   func(SinkInput) (*SinkPlan, error)
}

// The values of the column `change`.
const (
	ChangeColumn = "change"
	ChangeSet    = "set"
	ChangeDelete = "delete"
)

// SinkInput is what a sink's Plan may look at.
type SinkInput struct {
	Name   string
	Config spec.Config
	Format Format
	Schema *columnar.Schema // of the rows that arrive
	Key    []spec.Value     // the common key `key`: column names, checked to exist
	Table  bool             // the rows are a table's; Key is then its key, and empty for one of one row
}

// SinkPlan is a checked sink. Exactly one of Log, Staged and AfterCommit is set.
type SinkPlan struct {
	Guarantee Guarantee
	Topic     string // of a log sink, for explain and for creating the topic

	// Log makes a sink whose rows go into the epoch's transaction.
	Log func(Env) (LogSink, error)
	// Staged makes a sink with prepare and commit.
	Staged func(Env) (StagedSink, error)
	// AfterCommit makes a sink that acts once the epoch is committed.
	AfterCommit func(Env) (AfterCommitSink, error)
}

// StagedSink makes rows durable but invisible, and visible once the epoch's
// transaction has committed. Commit and Recover may be called again with the
// same handles after a crash and must then do nothing more.
type StagedSink interface {
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	// Prepare makes everything written since the last Prepare durable. The handle
	// is stored in the epoch's transaction; nil means that there is nothing.
	Prepare(ctx context.Context, epoch uint64) (handle []byte, err error)
	// Commit makes the handle's rows visible.
	Commit(ctx context.Context, handle []byte) error
	// Recover is called before the first Write of a life and after every abort,
	// with the handle of the last committed epoch (nil if there never was one): it
	// commits that and removes whatever is beyond it.
	Recover(ctx context.Context, last []byte) error
	Close() error
}

// ConcurrentSink is a StagedSink that accepts several writers at once. The engine gives each
// task its own writer and does not call the sink's Write. Other sinks get one Write at a time.
type ConcurrentSink interface {
	StagedSink
	// NewWriter returns a writer for one goroutine. It lives for many epochs and is closed
	// before the next Recover.
	NewWriter() (StagedWriter, error)
}

// StagedWriter writes concurrently with the sink's other writers, but never during Prepare,
// Commit or Recover. The sink's Prepare covers the rows of all writers and keeps each
// writer's rows in order.
type StagedWriter interface {
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	Close() error
}

// AfterCommitSink acts on rows after their epoch has committed. Nothing keeps
// them for it: a crash between the commit and the act loses them.
type AfterCommitSink interface {
	// Write keeps a copy of the rows, encoded.
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	// Committed delivers what was written since the last Committed or Aborted.
	Committed(ctx context.Context) error
	// Aborted forgets it.
	Aborted()
	Close() error
}

// Linger is the longest that Reader.Read waits without rows.
const Linger = 100 * time.Millisecond
