package shard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/lockstep"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/engine/internal/ownership"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/query"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// Options configures a shard.
type Options struct {
	Plan        *plan.Plan
	Client      *client.Client
	Logger      *slog.Logger
	Progress    *monitor.Progress
	Spans       *spans.Recorder // nil records none
	ConnectorOf func(*monitor.Progress, *dsl.Node) connectors.Env
	MayRepeat   outbox.MayRepeat

	Index          int    // the shard's number in the layout
	Version, Shape string // of the pipeline; see layout.Layout

	Worker, Principal string
	AtLeastOnce       bool
	EpochMax          time.Duration
	// EpochWithoutOutput is as in dsl.Options.
	EpochWithoutOutput time.Duration

	FS          vfs.FS
	StateDir    string
	Stores      *state.Stores // the worker's; if nil, the shard has its own
	Parallelism int
}

// Shard runs a graph exactly once over a log.
//
// A pipeline that only commits offsets restarts with state and output that are ahead of them.
// A shard instead divides its input into epochs, each one transaction of the log. An epoch's
// output, changelog records, input positions and watermarks become visible together or not at
// all. The engine needs nothing else from the log.
//
// Invariants:
//
//  1. One epoch is open at a time. It commits or aborts as a whole, for every task.
//  2. Only the worker that initialized the transactional ID last can commit, and only while the
//     group accepts its offsets.
//  3. State changes become final, and may reach the disk, only after their epoch has committed.
//  4. After an abort every operator instance is new and every reader at its committed position.
//
// A Shard's methods must be called from one goroutine, the coordinator.
type Shard struct {
	Options
	role
	stopRequest

	Rights  Rights
	Log     *committed.Log
	Last    *committed.Epoch
	State   *state.Backend
	Reads   *query.Service
	Commits *commit.Committer
	txn     *commit.Transaction
	Sources map[*dsl.Node]connectors.Source
	// Journals holds the recorded arrival times of records, by source and split, so that a backfill gives each record
	// the same time again.
	Journals map[string]map[string]*arrivals.Journal
	// ExchangeBytes is the memory budget of all inboxes.
	ExchangeBytes int64
	// NewRewindCheck, CheckStream and AcceptGap supply the fields of dataflow.Env. A worker sets them, and a backfill does not.
	NewRewindCheck func() dataflow.RewindCheck
	CheckStream    dataflow.StreamCheck
	AcceptGap      bool
	// FreshStart is set by a worker before it takes over.
	FreshStart committed.FreshStart

	Owner      *ownership.Owner
	Outboxes   *outbox.Set
	Deliveries *Deliveries

	sinks      *commit.Sinks
	counters   counters
	isolation  dataflow.Isolations
	ledgers    *ledgers
	redriver   redriver
	lateKeys   lateKeys
	writesLate atomic.Bool // the execution has opened the topic of late rows
	doubts     doubts
	observer   observer
	points     rewindPoints
	stamp      deadletter.Stamp               // the header that is added to dead letters
	failedRows *redrive.Failures              // nil unless the shard is a backfill
	reached    map[*dsl.Node]dataflow.Reached // see Reached

	open           openEpoch
	discovery      discovery
	budget         commit.Budget
	slowBudget     commit.Budget // for epochs with only corrected windows as output
	pacer          *fetchpace.Pacer
	windows        *plan.LastWindows // nil unless all results wait for them, and fetch rounds may be put off
	overrun        int64             // the rows of the epoch that has overrun, for the next execution; see dataflow.Env.Overrun
	firstAttempt   firstAttempt
	endFlush       endFlush
	temporaryFlush temporaryFlush
	peers          lockstep.Peers
	cuts           cutState
	paused         func() (bool, <-chan struct{}) // see Orders; nil outside a worker
	pause          pausing
	released       releasedSplits
	quiet          *dataflow.QuietTimes
	unread         dataflow.Unread
	lastCommit     lastCommit
	outOfRange     uint64 // the last epoch that failed because an offset was not in the log

	createdTopics bool // CreateTopics has succeeded
}

// New returns a shard without sources and sinks.
func New(o Options) *Shard {
	s := &Shard{
		Options: o, Log: migrate.NewLog(o.Client, o.Plan, o.AtLeastOnce, o.Logger), Last: committed.NewEpoch(o.Plan),
		txn: commit.NewTransaction(o.Plan, o.EpochMax), Sources: map[*dsl.Node]connectors.Source{}, ExchangeBytes: 32 << 20,
		isolation: dataflow.NewIsolations(o.Plan.Graph), Reads: query.NewService(o.Plan.Graph, o.Progress.Status), quiet: &dataflow.QuietTimes{},
	}
	committed.AsShard(s.Last, s.Log, o.Index)
	s.lateKeys.lock = wait.NewLock()
	s.budget.Interval = o.Plan.Graph.Options.CommitInterval
	s.slowBudget.Interval = correctionIntervals * s.budget.Interval
	s.pacer = fetchpace.New(s.roundInterval(), s.txn.Wakeup)
	if w, ok := o.Plan.LastWindows(); ok && s.budget.Interval > 0 {
		s.windows = &w
	}
	s.Owner = ownership.New(s.txn.Wakeup)
	s.Rights = Rights{&s.Options, s.Last}
	s.released = releasedSplits{plan: o.Plan, last: s.Last}
	s.Outboxes = &outbox.Set{Options: outbox.Options{
		Plan: o.Plan, Client: o.Client, Logger: o.Logger, Env: s.Env, Wakeup: s.txn.Wakeup, Keep: outbox.DefaultKeep,
		Count: func(sink *dsl.Node, counter string) { o.Progress.Context(sink).Counter(counter).Add(1) },
		Watch: o.Progress.Watch, MayRepeat: o.MayRepeat,
	}}
	s.State = &state.Backend{Options: state.Options{
		FS: o.FS, Dir: o.StateDir, Parallelism: o.Parallelism, AtLeastOnce: o.AtLeastOnce, Plan: o.Plan, Log: s.Log, Last: s.Last,
		Logger: o.Logger, Progress: o.Progress, Stores: o.Stores,
	}}
	s.sinks = &commit.Sinks{Last: s.Last, Retriable: retriable, Retrying: s.reportRetry}
	s.ledgers = &ledgers{plan: o.Plan, client: o.Client, txn: s.txn, last: s.Last, progress: o.Progress, logger: o.Logger}
	s.counters = counters{progress: o.Progress, last: s.Last}
	s.redriver = redriver{Options: &s.Options, txn: s.txn, last: s.Last}
	s.points = rewindPoints{Options: &s.Options, txn: s.txn, last: s.Last}
	s.doubts.Options, s.doubts.last = &s.Options, s.Last
	s.peers.Env = lockstep.Env{
		Index: o.Index, Plan: o.Plan, Client: o.Client, Log: s.Log, Last: s.Last, Txn: s.txn, Progress: o.Progress, DelaysCut: s.deliversFirst, Trim: s.trim,
	}
	s.temporaryFlush.silent = slices.DeleteFunc(slices.Clone(o.Plan.Silent), func(n *dsl.Node) bool { return !plan.Scannable(n) })
	s.Commits = s.newCommitter()
	s.Deliveries = &Deliveries{Grace: defaultDeliveryGrace, outboxes: s.Outboxes, commits: s.Commits, role: &s.role, stopRequest: &s.stopRequest, logger: o.Logger}
	return s
}

// Connector returns the environment of a connector, without the services of a leadership.
func (s *Shard) Connector(n *dsl.Node) connectors.Env {
	return s.ConnectorOf(s.Progress, n).WithService(connector.GapConsent(func() bool { return s.AcceptGap }))
}

// NewSibling returns another shard of the same worker.
func (s *Shard) NewSibling(index int, recorder *spans.Recorder) *Shard {
	o := s.Options
	o.Index = index
	o.Spans = recorder
	o.Logger = o.Logger.With("shard", index)
	o.Progress = o.Progress.Shard(index)
	sibling := New(o)
	sibling.Reads, sibling.ExchangeBytes = s.Reads, s.ExchangeBytes
	sibling.quiet = s.quiet
	return sibling
}

// Open opens the sources, and the sinks that use no topic. The caller must Close the shard even after an error.
func (s *Shard) Open() (err error) {
	if err = s.OpenSources(); err == nil && s.Index == 0 {
		s.sinks.All, err = dataflow.OpenSinks(s.Plan.Graph, s.Connector)
	}
	return err
}

// OpenSources is Open for a shard that writes to no sink.
func (s *Shard) OpenSources() error {
	for _, f := range s.Plan.Sources {
		if s.Index != 0 && plan.InShardZero(f.Head) {
			continue
		}
		if err := s.openSource(f.Head); err != nil {
			return err
		}
		s.Progress.AddSource(f.Head, s.Sources[f.Head])
	}
	return nil
}

// Sinks returns the sinks that Open has opened.
func (s *Shard) Sinks() dataflow.Sinks { return s.sinks.All }

// Close closes the sources and sinks.
func (s *Shard) Close() error {
	var errs []error
	for n, src := range s.Sources {
		if err := src.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close source %s: %w", n.Name, err))
		}
	}
	return errors.Join(append(errs, s.sinks.All.Close())...)
}

// Splits holds the splits of each source.
type Splits = map[*dsl.Node][]connectors.Split

// Discover lists the splits of all sources. It returns ErrTopicRecreated if a topic ID changed, and can return
// committed.ErrTopicsChanged.
func (s *Shard) Discover(ctx context.Context) (Splits, error) {
	splits := Splits{}
	s.Last.Positions.ForgetSplits(nil) // splits that were gone may have returned
	for n, src := range s.Sources {
		if r, ok := src.(connector.Resumer); ok {
			r.Resume(s.Last.Positions.Of(n.Name))
		}
		if skipping, ok := src.(connector.SkippingSource); ok {
			skipping.Skip(s.Last.Rewinds.Outdated())
		}
		if selecting, ok := src.(connector.SelectingSource); ok && s.Plan.SourceTopics(n).HasPatterns() {
			selecting.Select(s.Last.Topics.Selector(n))
		}
		var err error
		if splits[n], err = src.Splits(ctx); err != nil {
			return nil, fmt.Errorf("source %s: list splits: %w", n.Name, connector.SourceError{Source: n.Name, Err: err})
		}
		if err := s.Last.Topics.AddSplits(n, splits[n]); err != nil {
			return nil, err
		}
		if topics := s.Plan.SourceTopics(n); topics.HasPatterns() {
			hasTopic := func(at connectors.Split) bool { return logrange.OfSplit(topics, at.ID, at.Partition).Topic != "" }
			s.Progress.Node(n).NoTopic.Store(!slices.ContainsFunc(splits[n], hasTopic))
		}
	}
	if s.Plan.HasPatterns() {
		s.Progress.AddMatchedTopics(s.Last.Topics.Matched())
	}
	return splits, nil
}

// trackPositions gives the lag meters the committed positions before any split is read.
func (s *Shard) trackPositions(splits Splits) {
	s.Progress.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, split := range splits[n] {
			at[split] = lag.Progress{Position: s.Last.Positions.At(n, split.ID).Position}
		}
		return at
	})
}

// env reopens the sinks' ledgers, and returns the environment for a new execution.
func (s *Shard) env() (env dataflow.Env, err error) {
	err = s.ledgers.open(s.State)
	s.firstAttempt.resume(s.Last.Number.Load())
	stop := s.stop
	var checkRewind dataflow.RewindCheck
	if s.NewRewindCheck != nil {
		checkRewind = s.NewRewindCheck()
	}
	return dataflow.Env{
		Inexact: s.inexact, Unread: &s.unread, Quiet: s.quiet, Clocks: s.Last.Positions.Clocks(), Shard: s.Index,
		RewindStamp: s.Last.Rewinds.Stamp, CheckRewind: checkRewind, CheckStream: s.CheckStream, AcceptGap: s.AcceptGap,
		SinkWatermarks: func() map[sinkwatermark.Target]int64 { return s.Last.Sinks.Watermarks },
		Plan:           s.Plan, Progress: s.Progress, Spans: s.Spans, State: s.State, Emitted: s.Last.Operators.EmittedBy, Spared: s.Last.Provenance.Spared,
		NewWriter: s.txn.NewWriter, NewSinkWriter: s.newSinkWriter, OpenLateTopic: s.lateOpener(),
		Connector: s.Connector, Sinks: s.sinks.All, Outbox: s.Outboxes.NewWriter, Ledger: s.ledgers.of, Provisional: s.ledgers.isProvisional,
		EpochFull: s.txn.Exhausted, Isolation: s.isolation, Wakeup: s.txn.Wakeup, ExchangeBytes: s.ExchangeBytes, PacedTo: s.pacedTo(),
		EpochBegan: s.firstAttempt.time, AwaitStopGrace: func(ctx context.Context) error { return awaitStopGrace(ctx, stop) },
	}, err
}

// Build builds an execution from the committed positions and state. It reads each source separately, even if several
// could share a changefeed.
func (s *Shard) Build(ctx context.Context, listed Splits) (*dataflow.Execution, error) {
	splits, err := s.splitStarts(ctx, listed)
	if err != nil {
		return nil, err
	}
	return s.build(ctx, splits, nil, 0)
}

func (s *Shard) build(ctx context.Context, splits map[*dsl.Node][]dataflow.Split, feeds []dsl.Changefeed, codePacedTo time.Duration) (*dataflow.Execution, error) {
	s.Commits.Tentative = false
	env, err := s.env()
	if err != nil {
		return nil, err
	}
	env.Peers = s.startPeers()
	env.CodePacedTo = codePacedTo
	env.MayRepeat = env.Peers == nil && !s.AtLeastOnce // input that peers have committed cannot be split into smaller epochs
	env.Overrun, s.overrun = s.overrun, 0
	env.Redrives = s.redriver.index
	env.Failures = s.failedRows
	if s.Index == 0 {
		env.Changefeeds = feeds
	}
	return dataflow.Build(ctx, env, splits)
}

// splitStarts returns the position and the watermark at which each split begins or continues.
func (s *Shard) splitStarts(ctx context.Context, listed Splits) (map[*dsl.Node][]dataflow.Split, error) {
	splits := map[*dsl.Node][]dataflow.Split{}
	for _, f := range s.Plan.Sources {
		n := f.Head
		arrival := s.Last.Positions.InitialWatermark(n, listed)
		if s.Plan.Tables[n] && s.Last.Positions.IsUnread(n) {
			arrival = columnar.MinTime
		}
		journals, err := s.Log.RepeatedArrivals(ctx, s.Last, n, listed[n])
		if err != nil {
			return nil, fmt.Errorf("source %s: %w", n.Name, err)
		}
		if journals == nil {
			journals = s.Journals[n.Name]
		}
		splits[n] = make([]dataflow.Split, 0, len(listed[n]))
		for _, split := range listed[n] {
			from, err := s.Log.StartOf(ctx, s.Last, n, split.ID)
			if err == nil && from == nil {
				isWorker := s.CheckStream != nil // the planner has judged the gaps of a backfill
				from, err = s.Log.Begin(ctx, s.Last, n, s.Sources[n], split, s.AcceptGap || !isWorker)
			}
			if err != nil {
				return nil, fmt.Errorf("source %s, split %s: find its start: %w", n.Name, split.ID, connector.SourceError{Source: n.Name, Err: err})
			}
			at := s.Last.Positions.At(n, split.ID)
			if !at.Known {
				at.Watermark = arrival
				s.Last.Positions.BeginAtWatermark(n, split.ID, arrival)
			}
			var marks committed.Marks
			if _, has := s.Sources[n].(connector.Marker); has {
				marks = s.Last.Positions.MarksOf(n, split.ID)
			}
			splits[n] = append(splits[n], dataflow.Split{
				Split: split, Source: s.Sources[n], From: from, Position: at.Position, Watermark: at.Watermark, Marks: marks, Arrivals: journals[split.ID],
				Known: at.Known, Superseded: at.Superseded, Finished: at.Finished, Hold: at.Hold, Newest: s.Last.Positions.Newest(n, split.ID),
				Began: s.Last.Positions.FirstWatermark(n, split.ID),
			})
		}
	}
	return splits, nil
}
