package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// shardOptions configures a shard.
type shardOptions struct {
	plan      *plan.Plan
	client    *client.Client
	logger    *slog.Logger
	progress  *monitor.Progress
	spans     *spans.Recorder // nil records none
	connector func(*dsl.Node) connectors.Env

	worker, principal string
	atLeastOnce       bool
	epochMax          time.Duration

	fs          vfs.FS
	stateDir    string
	parallelism int
}

// shard runs a graph exactly once over a log.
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
//  5. An in-doubt epoch is neither applied nor rolled back until the transaction coordinator has
//     resolved it.
//
// Its methods belong to one goroutine, the coordinator.
type shard struct {
	shardOptions
	log     *pipelineLog
	last    *committedEpoch
	backend *stateBackend
	txn     *transaction
	sources map[*dsl.Node]connectors.Source
	// exchangeBytes is the memory budget of all inboxes.
	exchangeBytes int64
	// stop is closed to ask for the last epoch.
	stop <-chan struct{}

	sinks     sharedSinks
	isolation isolations
	ledgers   *ledgers // of the latest generation

	// Who may commit; see fencing.go.
	group   *membership // nil if the shard has its log to itself
	member  *tenure
	attempt uint64 // identifies the latest take-over
	owned   bool   // the last epoch is loaded, and no other worker has committed since

	open             openEpoch
	times            commitTimes
	releasedAdvanced time.Time // see advanceReleased
	failures         int       // since the last commit
	outOfRange       uint64    // the last epoch in which an offset was not in the log
}

// newShard returns a shard without sources and sinks.
func newShard(o shardOptions) *shard {
	s := &shard{
		shardOptions: o, log: newPipelineLog(o.client, o.plan, o.atLeastOnce, o.logger), last: newCommittedEpoch(o.plan),
		txn: newTransaction(o.plan, o.epochMax), sources: map[*dsl.Node]connectors.Source{}, exchangeBytes: 32 << 20,
		isolation: newIsolations(o.plan.Graph),
	}
	s.backend = &stateBackend{stateOptions: stateOptions{
		fs: o.fs, dir: o.stateDir, parallelism: o.parallelism, atLeastOnce: o.atLeastOnce, plan: o.plan, log: s.log, last: s.last, logger: o.logger,
	}}
	return s
}

// openConnectors opens the sources, and the sinks outside the log. Close it also after an error.
func (s *shard) openConnectors() (err error) {
	for _, f := range s.plan.Sources {
		src, err := f.Head.Source.New(s.connector(f.Head), plan.SourceColumns(f.Head))
		if err != nil {
			return fmt.Errorf("open source %s: %w", f.Head.Name, err)
		}
		s.sources[f.Head] = src
		s.progress.AddSource(f.Head, src)
	}
	s.sinks, err = openSinks(s.plan.Graph, s.connector)
	return err
}

// closeConnectors closes the sources and sinks.
func (s *shard) closeConnectors() error {
	var errs []error
	for n, src := range s.sources {
		if err := src.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close source %s: %w", n.Name, err))
		}
	}
	return errors.Join(append(errs, s.sinks.close())...)
}

// stopped reports whether the run was asked to end.
func (s *shard) stopped(ctx context.Context) bool {
	select {
	case <-s.stop:
		return true
	default:
		return ctx.Err() != nil
	}
}

// untilStopped returns a context that is canceled when the run is asked to end.
func (s *shard) untilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-s.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// listedSplits holds the splits of each source.
type listedSplits = map[*dsl.Node][]connectors.Split

// discover lists the splits of all sources. It returns ErrTopicRecreated if a topic ID changed.
func (s *shard) discover(ctx context.Context) (listedSplits, error) {
	splits := listedSplits{}
	for n, src := range s.sources {
		if r, ok := src.(connectors.Resumer); ok {
			r.Resume(s.last.positionsOf(n.Name))
		}
		var err error
		if splits[n], err = src.Splits(ctx); err != nil {
			return nil, fmt.Errorf("source %s: list splits: %w", n.Name, err)
		}
		if err := s.last.addSplits(n, splits[n]); err != nil {
			return nil, err
		}
	}
	return splits, nil
}

// trackPositions gives the lag meters the committed positions before any split is read.
func (s *shard) trackPositions(splits listedSplits) {
	s.progress.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, split := range splits[n] {
			at[split] = lag.Progress{Position: s.last.position(n, split.ID).position}
		}
		return at
	})
}

// flowEnv returns what the dataflow gets of the shard, after opening the sinks' ledgers anew.
func (s *shard) flowEnv() (env flowEnv, err error) {
	s.ledgers, err = openLedgers(s.plan.Graph, s.backend, s.last)
	return flowEnv{
		plan: s.plan, logger: s.logger, progress: s.progress, spans: s.spans, state: s.backend, emitted: s.last.emittedBy,
		newWriter: s.txn.newWriter, connector: s.connector, sinks: s.sinks, ledger: s.ledgers.of,
		isolation: s.isolation, wakeup: s.txn.wakeup, exchangeBytes: s.exchangeBytes,
	}, err
}

// build builds a generation from the committed positions and state.
func (s *shard) build(ctx context.Context, listed listedSplits) (*generation, error) {
	s.open.tentative = false
	splits := map[*dsl.Node][]flowSplit{}
	for _, f := range s.plan.Sources {
		n := f.Head
		arrival := s.last.initialWatermark(n, listed)
		if s.plan.Tables[n] && s.last.isUnread(n) {
			arrival = columnar.MinTime
		}
		for _, split := range listed[n] {
			from, err := s.log.startOf(ctx, s.last, n, split.ID)
			if err != nil {
				return nil, fmt.Errorf("source %s, split %s: find its start: %w", n.Name, split.ID, err)
			}
			at := s.last.position(n, split.ID)
			if !at.known {
				at.watermark = arrival
			}
			splits[n] = append(splits[n], flowSplit{Split: split, source: s.sources[n], from: from, position: at.position, watermark: at.watermark})
		}
	}
	env, err := s.flowEnv()
	if err != nil {
		return nil, err
	}
	return buildGeneration(ctx, env, splits)
}
