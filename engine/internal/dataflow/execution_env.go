package dataflow

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/ledger"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// Env is everything that an execution gets from its caller, except the positions, which come with each Split.
type Env struct {
	Plan     *plan.Plan
	Progress *monitor.Progress
	Spans    *spans.Recorder // nil records none

	State State
	// Emitted returns the event time up to which an operator's results have been committed.
	Emitted func(*dsl.Node) (at int64, known bool)
	// Spared, if set, returns the windows that an operator must not emit, if there are any.
	Spared func(*dsl.Node) (s plan.Spared, has bool)

	// Inexact reports whether an operator's state is already known not to match its input tables. An unmatched retraction then
	// only warns, since stopping would not help. Inexact can be nil.
	Inexact func(*dsl.Node) bool

	// NewWriter returns a writer to the open epoch, for one goroutine.
	NewWriter func(context.Context) Writer
	// NewSinkWriter is NewWriter for the records of a sink.
	NewSinkWriter func(ctx context.Context, sink *dsl.Node) Writer
	// OpenLateTopic makes sure that the topic of late rows can be written. After a rewind it returns the keys that the topic has.
	OpenLateTopic func(context.Context) (map[LateKey]bool, error)

	Connector func(*dsl.Node) connectors.Env
	Sinks     Sinks
	// Outbox returns a writer to a sink's outbox, for one goroutine.
	Outbox func(sink *dsl.Node) (connectors.LogSink, error)
	// Ledger returns a sink's ledger, if it has one: the record of the provisional rows that the sink has been given. Only the
	// result that fits the sink's input, a stream or a table, is set. An operator's ledger is that of its rows in the topic of
	// late rows.
	Ledger func(sink *dsl.Node) (*ledger.Stream, *ledger.Table)
	// Provisional reports whether rows come from an end-of-input flush, so that a later run may compute others. It can be nil.
	Provisional func() bool

	// EpochFull reports whether the open transaction has reached its limit of size or time.
	EpochFull func() bool
	// EpochBegan returns when the first attempt at the open epoch began.
	EpochBegan func() time.Time
	// AwaitStopGrace returns an error once a run that was asked to end has waited enough for calls, or nil when ctx ends.
	AwaitStopGrace func(ctx context.Context) error

	Quiet  *QuietTimes                // nil: idle timers restart with each execution
	Clocks map[string]eventtime.Clock // the silence clocks of the last commit; see Acks.Clocks
	Shard  int                        // the shard's number

	Unread *Unread // nil: now() waits for no input

	// SinkWatermarks returns the watermarks of the sinks' topics as of the last commit. It can be nil.
	SinkWatermarks func() map[sinkwatermark.Target]int64
	// RewindStamp returns the stamp of the last rewind that has outdated records in a sink's topics, or 0.
	RewindStamp func(sink *dsl.Node) int64
	// CheckRewind fails if the pipeline has read records that a rewind has outdated. It can be nil.
	CheckRewind RewindCheck
	// CheckStream fails if a source reads a table's topic as a stream. It is set if CheckRewind is.
	CheckStream StreamCheck
	// AcceptGap is --accept-gap. It lets a join continue with a table whose upstream pipeline has left out versions.
	AcceptGap bool

	Isolation     Isolations
	Wakeup        wait.Signal   // wakes the coordinator: the epoch may be ready to end
	ExchangeBytes int64         // the memory budget of all inboxes
	PacedTo       time.Duration // how long an epoch of a backlog should take, with its barrier; 0 for no limit

	CodePacedTo time.Duration // PacedTo for the Go code of a user's program, whose input is counted in rows
	MayRepeat   bool          // an epoch can end with an Overrun
	Overrun     int64         // the rows of the Overrun that has ended the last execution, or 0

	Changefeeds []dsl.Changefeed // empty if the sources are replayed, or are substitutes for the real sources

	Peers    *Peers            // nil unless the pipeline is distributed
	Redrives *RedriveIndex     // nil unless dead letters are redriven
	Failures *redrive.Failures // nil unless state is rebuilt
}

// State holds the state of the keyed operators.
type State interface {
	// Of returns the name of an operator's state, its tasks, and the task of each state partition.
	Of(n *dsl.Node) (name string, tasks []*statestore.Task, owner []int32)
	// Memory returns the bytes that all operators use, and their limit.
	Memory() (used, limit int64)
	// BufferMemory returns the number of bytes from which the limits of epochs and inboxes are derived.
	BufferMemory() int64
	// Checkpoint runs on a task's goroutine after each committed epoch.
	Checkpoint(n *dsl.Node, t *statestore.Task, epoch uint64) error
}

// Writer adds to the transaction of the open epoch.
type Writer interface {
	connectors.LogWriter
	// AppendChanges adds the open epoch's changes of a task's state, and reports whether there are any.
	AppendChanges(*statestore.Task) (changed bool, err error)
	// Flush ends the open record batches.
	Flush() error
	// TakeAppended returns the bytes appended since the last call.
	TakeAppended() int64
	// TooLarge reports whether a record was refused for its size.
	TooLarge(err error) bool
}

// Split is a split, and where an execution begins to read it.
type Split struct {
	connectors.Split
	Source    connectors.Source
	From      []byte             // the position to open it at; nil for the source's configured start
	Position  []byte             // the committed position; nil if there is none
	Watermark int64              // the committed watermark
	Hold      sinkwatermark.Hold // the committed state of its wait for an upstream pipeline
	Newest    *int64             // no row so far has a later event time; nil if unknown
	Began     *int64             // the watermark of the others, at which it began as a new partition; otherwise nil
	Marks     map[string][]byte  // the committed marks; see connector.Marker
	Arrivals  *arrivals.Journal  // the times of arrival to repeat, or nil
	Entries   []*redrive.Entry   // redriven dead letters, which enter before the split is read

	Finished   uint64 // see SplitReport
	Known      bool   // an epoch has committed the split
	Superseded bool   // a newer file has taken over from this file; see succession
}

func (s Split) resumeMarks() {
	if m, ok := s.Source.(connector.Marker); ok {
		m.ResumeMarks(s.ID, s.Marks)
	}
}

func (s Split) open(ctx context.Context) (connectors.Reader, error) {
	s.resumeMarks()
	return s.Source.Open(ctx, s.Split, s.From)
}
