package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/kafka/client"
)

// rewindWorker is the name under which a rewind does a worker's job.
const rewindWorker = "rewind"

// What PlanRewind reports.
type (
	// RewindPlan is what a rewind does.
	RewindPlan = upgrade.RewindPlan
)

// PlanRewind reports what Rewind would do, or fails as it would. It requires only Graph and Cluster, changes
// nothing, and is safe while the pipeline runs.
func PlanRewind(ctx context.Context, o Options, to time.Time) (plan *RewindPlan, err error) {
	o.completeForRewind(ctx)
	var repeating []*dsl.Node
	err = o.asGuest(ctx, func(s *shard.Shard, last lastRun) error {
		plan, repeating, err = planRewind(ctx, s, last, upgrade.RewindRequest{To: to, AcceptGap: o.State.AcceptGap})
		return err
	})
	if err == nil {
		plan.Readers, err = findReaders(ctx, o, repeating, countsEachRecord)
	}
	return plan, err
}

// planRewind also returns the sinks that would get rows again.
func planRewind(ctx context.Context, s *shard.Shard, last lastRun, q upgrade.RewindRequest) (*RewindPlan, []*dsl.Node, error) {
	plan, repeating, err := upgrade.PlanRewind(ctx, s, q)
	if err != nil {
		return nil, nil, err
	}
	plan.Edited = last.edited
	if s.Distributed() && !last.running {
		err = checkDrainable(ctx, s)
	}
	return plan, repeating, err
}

// Rewind sets a pipeline's state and positions back to a time, or to the beginning if the time is zero. Its workers
// wait meanwhile, and then write the results from there again. They must run the same Graph. The pipeline's status
// shows why during the rewind. The pipelines in RewindPlan.Readers then count rows twice; see RewindDownstream.
//
// Unless State.AcceptGap is set, it fails and changes nothing if a source no longer has the necessary input, or if a
// service fails rows of that input. One commit switches to the new state and positions, so a failure leaves either all
// new or all old. StateDir should be a temporary directory.
func Rewind(ctx context.Context, o Options, to time.Time, why PauseInfo) error {
	o.completeForRewind(ctx)
	return o.asGuest(ctx, func(s *shard.Shard, _ lastRun) error {
		h, err := newHold(ctx, o.Cluster, o.Graph.Name, orderOf(why))
		if err != nil {
			return err
		}
		err = o.rewind(ctx, s, upgrade.RewindRequest{To: to, AcceptGap: o.State.AcceptGap})
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if errors.Is(err, client.ErrFenced) {
			if stands, unknown := h.inForce(ctx); !stands && unknown == nil {
				return fmt.Errorf("another rewind or a resume has taken pipeline %s over, so this rewind has ended unfinished; "+
					"see `millrace pipeline status %[1]s`, and repeat it if you still need it", o.Graph.Name)
			}
		}
		return errors.Join(err, h.release(ctx))
	})
}

// rewind rewinds a pipeline that is held.
func (o *Options) rewind(ctx context.Context, s *shard.Shard, q upgrade.RewindRequest) error {
	recount, err := upgrade.Rewind(ctx, s, q)
	if errors.Is(err, upgrade.ErrUncut) {
		if err = o.drain(ctx, s); err == nil {
			recount, err = upgrade.Rewind(ctx, s, q)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if err = errors.Join(err, s.Resign(ctx)); err == nil {
		o.reportLosses(ctx, s, recount)
	}
	return err
}

// reportLosses adds the rows that a command has lost to the pipeline's status, and removes the losses that it has ended.
func (o *Options) reportLosses(ctx context.Context, s *shard.Shard, recount monitor.Recount) {
	statuslog.Start(ctx, statuslog.ReporterOptions{
		Client: s.Client, Pipeline: o.Graph.Name, Logger: s.Logger, Progress: s.Progress, Self: statuslog.Report{Worker: rewindWorker}, Mute: true,
		Recount: recount, Standing: s.Last.Provenance.StandingLosses(),
	}).Finish(false)
}

// asGuest calls do with a shard that has its sources and a worker's ACLs, but no sinks and no assignment from the group.
func (o *Options) asGuest(ctx context.Context, do func(*shard.Shard, lastRun) error) (err error) {
	if err := runOnStartHooks(ctx, o.Graph); err != nil {
		return err
	}
	s := o.newPipeline().shard
	defer func() { err = errors.Join(err, s.State.Close(), s.Stores.Close(), s.Close()) }()
	if err := s.OpenSources(); err != nil {
		return err
	}
	if err := s.CheckForCommand(ctx, upgrade.SweptTopics(s.Plan)); err != nil {
		return err
	}
	last, err := checkWorkers(ctx, s)
	if err == nil {
		err = do(s, last)
	}
	return s.Rights.ExplainDenial(ctx, err)
}

// lastRun is what the log knows of a pipeline's workers.
type lastRun struct {
	running bool // the group has workers
	held    bool // a worker is waiting outside the group for a hold to end
	edited  bool // the last worker ran another version
}

// checkWorkers fails if a worker would continue with another version than the one whose state is rebuilt.
func checkWorkers(ctx context.Context, s *shard.Shard) (lastRun, error) {
	name := s.Plan.Graph.Name
	workers, err := membership.Describe(ctx, s.Client, name)
	if err != nil {
		return lastRun{}, err
	}
	status := statuslog.NewTopic(name)
	if err := status.CatchUp(ctx, s.Client); err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		return lastRun{}, err
	}
	leader, reported := status.Board().Leader()
	last := lastRun{running: len(workers) > 0, edited: reported && leader.Version != s.Version && len(workers) == 0}
	waits := leader.Status == monitor.StatusPaused || leader.Status == monitor.StatusStarting // a killed worker seems to run
	if i := slices.IndexFunc(workers, func(w membership.Worker) bool { return w.Version != "" && w.Format != committed.Format }); i >= 0 {
		return last, fmt.Errorf("worker %s of pipeline %s runs another release of Millrace, so nothing was changed: rewind with the workers' release, or upgrade them first", workers[i].Name, name)
	}
	if last.held = status.Board().Hold.On && reported && waits; last.held {
		workers = append(workers, membership.Worker{Name: leader.Worker, Version: leader.Version})
	}
	for _, w := range workers {
		if report, reports := status.Board().Of(w.Name, w.Version); reports { // a group that rebalances tells no versions
			w.Version = report.Version
		}
		if w.Version != "" && w.Version != s.Version {
			advice := "deploy the file and then rewind; or stop the workers, rewind, and start them with it"
			if variables := s.Plan.Graph.Variables; len(variables) > 0 {
				advice = fmt.Sprintf("if it is the workers' file, give its variables (%s) the values that they have; otherwise %s", strings.Join(variables, ", "), advice)
			}
			return last, fmt.Errorf("worker %s of pipeline %s runs version %s, and this file is version %s, so nothing was changed: %s", w.Name, name, w.Version, s.Version, advice)
		}
	}
	return last, nil
}

// checkDrainable fails unless a command can stand in for the workers of a layout. A command must not receive what is
// sent to an intake. Nor may it write to files or servers, which may differ from the workers' on this machine.
func checkDrainable(ctx context.Context, s *shard.Shard) error {
	outside := slices.ContainsFunc(s.Plan.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Kind == dsl.Sink && n.Sink.Log == nil || n.Kind == dsl.Source && n.Source.Intake != nil
	})
	if outside {
		return fmt.Errorf("pipeline %s was not stopped cleanly, so %w, and only its workers can finish them: start those, and then rewind", s.Plan.Graph.Name, upgrade.ErrUncut)
	}
	if !s.Drainable(ctx, s.Last.Layout) {
		return s.UndrainableError()
	}
	return nil
}

// drain runs a temporary worker that brings the shards of killed workers to a cut, as the last worker to leave normally
// does. Without that, the rewind's backfill would recover the rows between the shards only for the state, not for the
// sinks.
func (o Options) drain(ctx context.Context, s *shard.Shard) error {
	if err := checkDrainable(ctx, s); err != nil {
		return err
	}
	o.Worker = rewindWorker
	o.StateDir = path.Join(o.StateDir, ".drain")
	o.unreported = true
	p, err := Open(o)
	if err != nil {
		return err
	}
	p.cutGrace = math.MaxInt64 // it has to restore the state of all shards first
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	for leaving := false; ; {
		select {
		case err := <-ended:
			return errors.Join(err, context.Cause(ctx), p.Close())
		case <-time.After(holdPoll):
		}
		switch w := p.membership.Load(); {
		case w == nil:
		case ctx.Err() != nil:
			w.group.halt()
		case !leaving && (w.group.isEngaged() || p.Status() == StatusRunning):
			leaving = true
			go w.leave() // unlike the end of ctx, this sets no deadline
		}
	}
}
