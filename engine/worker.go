package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// groupMembership is a worker's time in the group: a run, or the part of a run between two Holds. The goroutine that
// calls run runs shard 0, or stands by for it. Background goroutines follow the group and the layout, and run the other
// shards that the worker is assigned.
type groupMembership struct {
	*Pipeline
	group  *workerGroup
	first  *runner
	policy *StatePolicy

	ctx        context.Context    // ends when the shards that are stopping must give up
	giveUp     context.CancelFunc // ends ctx
	abandoned  atomic.Bool        // Run has returned without waiting for the shards; see runUnlessStuck
	background sync.WaitGroup
	fenced     error // set by release if another process has taken the worker's name

	mu          sync.Mutex
	otherShards map[int]*shard.Shard // the running shards other than 0, by index
	failure     error                // the first error of a background goroutine
}

func (p *Pipeline) newMembership(ctx context.Context, policy *StatePolicy) *groupMembership {
	w := &groupMembership{Pipeline: p, group: newWorkerGroup(p.shard.Version), policy: policy, ctx: ctx, otherShards: map[int]*shard.Shard{}}
	w.first = w.newRunner(p.shard)
	w.first.await, w.first.reporter = w.awaitFirstShard, p.reporter
	return w
}

func (w *groupMembership) newRunner(s *shard.Shard) *runner {
	r := &runner{Shard: s, group: w.group, policy: w.policy, rebuilding: &w.rebuilding}
	s.NewRewindCheck, s.AcceptGap = r.newRewindCheck, w.policy.AcceptGap
	s.CheckStream = w.streams.checkRead
	r.leave = func() { w.background.Go(w.leave) }
	s.Join(w.group, shard.Orders{Stop: w.group.stop, Paused: w.paused, Redrives: w.reporter.RedriveAsked, AfterCommit: r.afterCommit})
	return r
}

// defaultCutGrace is how long a worker that is asked to stop waits for a cut. A shard that is missing or has steps left
// can delay the cut beyond that. The worker's shards then move to other workers as after a crash.
const defaultCutGrace = 5 * time.Second

// leaveWhenAsked makes the worker leave once ctx is done or the pipeline is held, and calls giveUp stopTimeout later.
// The caller must call over when the shards have ended; over reports whether they were asked to end.
func (w *groupMembership) leaveWhenAsked(ctx context.Context, giveUp func()) (over func() (asked bool)) {
	leave := func() {
		time.AfterFunc(stopTimeout, giveUp)
		w.leave()
	}
	if ctx.Err() != nil {
		leave()
		return func() bool { return true }
	}
	watching, cancel := context.WithCancel(ctx)
	asked := make(chan bool)
	go func() {
		leaves := w.awaitHold(watching, true) || ctx.Err() != nil
		if leaves {
			leave()
		}
		asked <- leaves
	}()
	return func() bool {
		cancel()
		return <-asked
	}
}

// leave asks the shards to stop, and returns once they have been told to.
func (w *groupMembership) leave() {
	grace := w.cutGrace
	if len(w.shard.Plan.Outboxes()) > 0 && w.group.holds(0) {
		grace += w.shard.Deliveries.Grace
	}
	w.group.leave(grace, func() {
		w.shard.Logger.Warn("stopping with rows between the shards, because some shard has not answered or is still closing windows; " +
			"nothing is lost, but if no other worker remains, run this file until it stops cleanly before you change it")
	})
}

// run runs the shards until all have ended.
func (w *groupMembership) run() error {
	err := w.first.run(w.ctx)
	if errors.Is(err, shard.ErrStopped) {
		err = nil
	}
	w.group.halt()
	w.background.Wait()
	return joinFailures(err, w.failure)
}

// joinFailures joins the error of shard 0 with that of another shard, unless both have met the same cause.
func joinFailures(first, other error) error {
	if cause := errors.Unwrap(other); first != nil && cause != nil && cause.Error() == first.Error() {
		return first
	}
	return errors.Join(first, other)
}

// awaitFirstShard is runner.await for shard 0.
func (w *groupMembership) awaitFirstShard(ctx context.Context) (*membership.Lease, error) {
	if err := w.prepare(ctx); err != nil {
		return nil, err
	}
	lease, err := w.group.member.Assignment(0).Acquire(ctx, func() {
		if len(w.group.currentView().Assigned) == 0 {
			w.shard.Logger.Info("another worker runs the pipeline; standing by")
		}
		w.shard.StandBy(ctx)
	})
	if err != nil {
		return nil, err
	}
	return lease, w.waitWhileHeld(ctx, w.reporter.Leading)
}

// waitWhileHeld calls read to fetch the latest orders from the status topic, and then waits while the pipeline is held.
// Hold writes its order and then waits for an empty group, so it cannot overlook a worker that has joined and then
// finds no hold.
func (w *groupMembership) waitWhileHeld(ctx context.Context, read func(context.Context) error) error {
	if err := read(ctx); err != nil {
		return err
	}
	for {
		_, hold, changed := w.reporter.Orders()
		if !hold.On || w.group.isEngaged() { // the others may need this worker to reach a cut
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done(): // see leaveWhenAsked
			return context.Cause(ctx)
		}
	}
}

// prepare checks the cluster, the ACLs and, before the worker first joins, its version of the
// pipeline and the systems behind its connectors. Joining would fence a running worker of the same name. It then creates missing topics.
func (w *groupMembership) prepare(ctx context.Context) error {
	s := w.shard
	if err := s.CheckCluster(ctx); err != nil {
		return err
	}
	if w.group.member != nil {
		if err := w.stopIfDeleted(ctx); err != nil {
			return err
		}
		return w.createTopics(ctx)
	}
	if err := w.waitWhileHeld(ctx, w.reporter.Refresh); err != nil { // a holder may be changing what is checked next
		return err
	}
	if err := w.streams.checkAll(ctx); err != nil {
		return err
	}
	err := upgrade.Check(ctx, s, w.policy)
	if err == nil {
		err = w.checkSetup(ctx)
	}
	if err == nil {
		err = w.checkFreshStart(ctx)
	}
	if err != nil && !errors.Is(err, upgrade.ErrNewlyBroken) {
		return err
	}
	if err := w.createTopics(ctx); err != nil {
		return err
	}
	if _, err := s.Discover(ctx); err != nil {
		return err
	}
	if err := w.waitWhileHeld(ctx, w.reporter.Joining); err != nil {
		return err
	}
	w.join()
	return nil
}

// createTopics creates the missing topics. It fails rather than recreate the topic of a stream's sink.
func (w *groupMembership) createTopics(ctx context.Context) error {
	if err := w.shard.Log.CheckStreamTopics(ctx); err != nil {
		return err
	}
	return w.shard.CreateTopics(ctx)
}

// join enters the group, and begins to follow it.
func (w *groupMembership) join() {
	s, g := w.shard, w.options.Graph
	w.group.observeLayout(s.Last.Layout)
	w.group.join(membership.New(membership.Options{
		Client: s.Client, Name: g.Name, Instance: s.WorkerID(), Topic: s.Plan.SplitsTopic(), Session: w.options.SessionTimeout, Logger: s.Logger,
		Format: committed.Format, Version: s.Version, Workers: w.workers(), Partitions: g.Options.StatePartitions, Stateless: len(s.Plan.Stages) == 0,
		Console: w.options.Console, Layout: s.Last.Layout,
	}))
	w.background.Go(w.supervise)
}

// workers returns how many workers may share the pipeline.
func (w *groupMembership) workers() int {
	g := w.options.Graph
	why := g.Unspreadable()
	if why == "" && w.options.AtLeastOnce {
		why = "one worker runs the whole pipeline, because shards need transactions; remove --at-least-once, or set options.workers to 1"
	}
	if g.Options.Workers > 1 && why != "" {
		w.shard.Logger.Warn(why)
		return 1
	}
	return max(g.Options.Workers, 1)
}

// supervise starts each shard other than 0 that the group assigns to the worker, until the worker stops. It also starts
// the standby and the watch on the layout.
func (w *groupMembership) supervise() {
	ctx, cancel := w.shard.UntilStopped(w.ctx)
	defer cancel()
	w.background.Go(func() { w.keepWarm(ctx) })
	watch := sync.OnceFunc(func() { w.background.Go(func() { w.watchLayout(ctx) }) })
	for ended := wait.NewSignal(); ctx.Err() == nil; {
		view, changed := w.group.member.View()
		if view.Shards > 1 || len(view.Assigned) > 1 || w.options.Graph.Options.Workers > 1 || w.group.Layout() != nil {
			watch() // a pipeline with one worker need not read each epoch's record
		}
		for _, index := range view.Assigned {
			w.startShard(index, ended)
		}
		w.group.onViewChange(view)
		select {
		case <-changed:
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// keepWarm follows the changelog for the partitions that the worker may get.
func (w *groupMembership) keepWarm(ctx context.Context) {
	m := w.group.member
	w.fail(w.shard.Stores.Follow(ctx, state.FollowOptions{
		Log: w.shard.Log, AtLeastOnce: w.options.AtLeastOnce, Warm: m.SetWarm,
		Want: func() ([]int32, <-chan struct{}) {
			view, changed := m.View()
			return view.Follow, changed
		},
	}))
}

// fail ends the run with the error of a goroutine in the background, unless that is nil.
func (w *groupMembership) fail(err error) {
	if err == nil {
		return
	}
	w.group.halt()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = cmp.Or(w.failure, err)
}

// watchLayout keeps the group's layout current.
func (w *groupMembership) watchLayout(ctx context.Context) {
	const pause = 250 * time.Millisecond
	for ctx.Err() == nil {
		err := w.shard.Log.WatchLayout(ctx, w.group.observeLayout)
		if ctx.Err() == nil {
			w.shard.Logger.Debug("could not follow the layout", "error", err) // shard 0 fails too, and shows that
			_ = wait.For(ctx, pause)
		}
	}
}

// startShard runs a shard other than 0 unless it runs, and notifies ended afterwards.
func (w *groupMembership) startShard(index int, ended wait.Signal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index == 0 || w.otherShards[index] != nil {
		return
	}
	s := w.shard.NewSibling(index, spans.New(w.options.TracerProvider, w.options.Graph.Name))
	w.otherShards[index] = s
	w.background.Go(func() {
		if err := w.runShard(s); err != nil {
			w.fail(fmt.Errorf("shard %d: %w", index, err))
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.otherShards, index)
		ended.Notify()
	})
}

// runShard runs a shard other than 0 until the worker stops or loses the shard.
func (w *groupMembership) runShard(s *shard.Shard) error {
	r := w.newRunner(s)
	r.await = r.awaitShardInLayout
	defer s.Progress.Retire(s.Index)
	err := s.Open()
	if err == nil {
		stopMeasuring := s.Progress.MeasureLag(w.ctx)
		err = r.run(w.ctx)
		stopMeasuring()
	}
	if errors.Is(err, shard.ErrStopped) || errors.Is(err, membership.ErrReplaced) {
		err = nil
	}
	owned := s.Owned()
	resigned := s.Resign(w.ctx)
	return errors.Join(r.finish(err, owned), resigned, s.Close())
}

// epoch returns the last epoch that any of the worker's shards has committed.
func (w *groupMembership) epoch() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := w.shard.Last.Number.Load()
	for _, s := range w.otherShards {
		last = max(last, s.Last.Number.Load())
	}
	return last
}

// defaultLeaveTimeout is how long the end of a run tries to leave the group.
const defaultLeaveTimeout = 2 * time.Second

// release closes the writer, leaves the group, and only then closes the stores, which can be slow.
// It returns the result of a membership that has ended with outcome.
func (w *groupMembership) release(outcome error) error {
	owned := w.shard.Owned()
	err := w.shard.Resign(w.ctx)
	if m := w.group.member; m != nil && !replaced(outcome) && !w.abandoned.Load() { // a replaced worker's name now belongs to its successor
		ctx, cancel := context.WithTimeout(context.Background(), w.leaveTimeout)
		defer cancel()
		if err := m.Leave(ctx); replaced(err) {
			w.fenced = w.shard.ExplainDuplicate(err)
		} else if err != nil {
			w.shard.Logger.Debug("could not leave the group; a standby waits for the session to expire", "error", err)
		}
	}
	outcome = w.first.finish(outcome, owned)
	closing := w.shard.Stores.Close()
	// A disk that fails does so in every store and step. Its first error says it all.
	if disk, ok := errors.AsType[*statestore.DiskError](cmp.Or(outcome, closing)); ok {
		return disk
	}
	return errors.Join(outcome, err, closing)
}
