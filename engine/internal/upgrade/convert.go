package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/statestore"
)

// This file carries out conversions, which convert_plan.go plans: it copies an aggregate's state into the layout of its
// edited calls. A call is one aggregate function with its arguments, such as sum(amount).

// convertedState holds the result of a conversion or a refill until a commit switches to it.
type convertedState struct {
	*conversion           // nil for a refill
	node, as    *dsl.Node // the operator in the pipeline, and the node under which state has it
	state       *state.Backend
	lack        operator.Lack
}

// convert carries out the conversions and refills, from the sources down. Backfills then scan their results; see presentState.
func (w *Work) convert(ctx context.Context, s *shard.Shard) error {
	for _, n := range s.Plan.Graph.Nodes {
		if w.refills[n] != nil {
			if err := w.refill(ctx, s, n); err != nil {
				return err
			}
		}
		i := slices.IndexFunc(w.conversions, func(c *conversion) bool { return c.node == n })
		if i < 0 {
			continue
		}
		var err error
		if c := w.conversions[i]; c.replay == nil {
			err = w.copyState(ctx, s, c, nil)
		} else {
			err = w.run(ctx, s, c.replay, nil, func(*backfill) {}, func(b *backfill) error { return w.copyState(ctx, s, c, b.shard.State) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyState copies an aggregate's state into its new layout, and adds the result to w.converted. replay is the state
// that the backfill c.replay has computed, or nil.
func (w *Work) copyState(ctx context.Context, s *shard.Shard, c *conversion, replay *state.Backend) error {
	s.Progress.Life.Set(monitor.StatusRebuilding, "")
	began := time.Now()
	_, limit := s.State.Memory()
	if replay != nil {
		if err := replay.LimitCache(limit / 4); err != nil {
			return err
		}
	}
	if err := s.State.Load(ctx); err != nil {
		return err
	}
	defer s.State.Release()
	to := &convertedState{conversion: c, node: c.node, as: c.node, state: s.State.NewTemporary(c.node)}
	w.converted = append(w.converted, to)
	if err := to.state.LoadCheckpoints(nil); err != nil { // temporary state has no checkpoints
		return err
	}
	used, _ := s.State.Memory()
	if err := to.state.LimitCache(max(limit*3/4-used, limit/4)); err != nil {
		return err
	}
	if err := to.fill(ctx, s.State, replay); err != nil {
		return fmt.Errorf("operator %s: copy its state for the edited columns: %w", c.node.Name, err)
	}
	s.Logger.Info("state has been copied for the edited columns", "operator", c.node.Name, "took", time.Since(began))
	s.Progress.Life.Set(monitor.StatusRestoring, "")
	return w.makeRoom(s, to)
}

// makeRoom moves most of a result to disk if more work follows.
func (w *Work) makeRoom(s *shard.Shard, to *convertedState) error {
	if len(w.converted) < len(w.conversions)+len(w.refills) || w.backfill != nil {
		_, limit := s.State.Memory()
		return to.state.LimitCache(limit / 8)
	}
	return nil
}

// fill converts the state of all tasks concurrently, and waits for them.
func (c *convertedState) fill(ctx context.Context, stored, replay *state.Backend) error {
	name, from, _ := stored.Of(c.node)
	_, to, _ := c.state.Of(c.node)
	replayed := make([]*statestore.Task, len(from))
	if replay != nil {
		_, replayed, _ = replay.Of(c.replay.graph.node(c.node))
	}
	lacks, errs := make([]operator.Lack, len(from)), make([]error, len(from))
	var tasks sync.WaitGroup
	for i := range from {
		tasks.Go(func() { lacks[i], errs[i] = c.convertTask(ctx, name, from[i], to[i], replayed[i]) })
	}
	tasks.Wait()
	c.lack = slices.Max(lacks)
	return errors.Join(errs...)
}

// convertTask converts the state of one task. replay may be nil.
func (c *conversion) convertTask(ctx context.Context, name string, from, to, replay *statestore.Task) (operator.Lack, error) {
	views := operator.Conversion{From: from.View(name), To: to.View(name), Since: eventtime.Add(c.reach, 1), SameRows: c.sameRows}
	growing := []*statestore.Task{to}
	if replay != nil {
		views.Replay, growing = replay.View(name), append(growing, replay)
	}
	views.Step = func() error {
		for _, t := range growing {
			t.Commit()
			if err := t.Evict(); err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	}
	op := c.node.Op
	if err := views.To.CheckLayout(op.StateVersion, op.StateLayout.Encode()); err != nil {
		return 0, err
	}
	lack, err := operator.CallStateOf(op).EditOf(c.stored).Convert(views)
	if err == nil {
		err = views.Step()
	}
	for _, t := range append(growing, from) {
		err = errors.Join(err, t.Err()) // a row that could not be read would look absent
	}
	return lack, err
}

// replacements returns the results of the conversions, for store.replaceState.
func (w *Work) replacements(last *committed.Epoch) (all []replacement) {
	for _, c := range w.converted {
		all = append(all, replacement{
			operators: []*dsl.Node{c.node},
			entries:   func(put committed.RecordFunc) error { return c.state.Entries([]*dsl.Node{c.as}, put) },
			prepare: func() error {
				if c.conversion != nil {
					last.Fingerprints.Converted(c.node)
					c.recordLoss(last, c.lack)
				}
				return nil
			},
		})
	}
	return all
}

// discardConverted removes the results of the conversions.
func (w *Work) discardConverted() (err error) {
	for _, c := range w.converted {
		err = errors.Join(err, c.state.Discard())
	}
	w.converted = nil
	return err
}

// presentState is a shard's state, in which converted operators have their new state in place of the stored state.
type presentState struct {
	*state.Backend
	converted []*convertedState
}

// Of implements dataflow.State.
func (p presentState) Of(n *dsl.Node) (name string, tasks []*statestore.Task, owner []int32) {
	for _, c := range p.converted {
		if c.node == n {
			return c.state.Of(c.as)
		}
	}
	return p.Backend.Of(n)
}
