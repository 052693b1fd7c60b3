package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/internal/contract/connectorenv"
)

// A verdict is a connector's finding that the system behind it has changed, for example that a replication slot is
// gone; see connectors.Verdict. A broken verdict stops the pipeline, and a doubt only causes a warning. Both are
// committed, so that repairing the cause cannot hide the loss.

// CommitVerdicts commits verdicts in a transaction outside any epoch, which also proves that no other worker has taken
// over. For a reversible verdict it only rewrites the verdict that is already recorded. After an error the shard must
// take over again.
func (s *Shard) CommitVerdicts(ctx context.Context, verdicts map[*dsl.Node]connectors.Verdict) error {
	if len(verdicts) == 0 {
		return nil
	}
	for n, v := range verdicts {
		if v.Reversible {
			v = s.Last.Verdicts.Outside(n)
		}
		if err := s.Last.Verdicts.WriteOutside(s.txn.Log, n, v); err != nil {
			return err
		}
	}
	if err := s.txn.Log.Commit(ctx, s.groupMeta(), nil); err != nil {
		return fmt.Errorf("record what has changed outside the pipeline: %w", err)
	}
	return nil
}

// Suspend makes the shard head for a cut, where a take-over can deal with these stale sources and sinks. Until
// then it finishes its steps, reads no input, and delivers nothing to them. With no nodes it runs as usual.
func (s *Shard) Suspend(stale []*dsl.Node) {
	s.Outboxes.Suspended, s.cuts.suspended = stale, len(stale) > 0
	s.cuts.needed = s.cuts.needed || s.cuts.suspended && s.Distributed()
}

// Suspended reports whether the last call of Suspend had nodes.
func (s *Shard) Suspended() bool { return s.cuts.suspended }

// stopBroken commits the verdicts with which connectors have ended an execution, and returns the run's error.
func (s *Shard) stopBroken(ctx context.Context, cause error) error {
	verdicts := map[*dsl.Node]connectors.Verdict{}
	var errs []error
	for _, n := range s.Plan.Graph.Nodes {
		if broken := brokenIn(cause, n); broken != nil {
			verdicts[n] = broken.Verdict
		}
	}
	for _, n := range s.Plan.Graph.Nodes {
		if broken := brokenIn(cause, n); broken != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w; %s", n.Kind, n.Name, broken, Remedy(s.Plan, n, s.Connector(n), broken.Verdict, verdicts)))
		}
	}
	if err := s.CommitVerdicts(ctx, verdicts); err != nil {
		s.disown()
		return s.backOff(ctx, errors.Join(cause, err))
	}
	return cmp.Or(errors.Join(errs...), cause)
}

// inexact implements dataflow.Env.Inexact: it reports whether a node must tolerate inconsistent state. Without
// transactions, a crash can leave any state inconsistent. And after a broken verdict on an operator, the shards must
// still reach the cut at which the operator is rebuilt.
func (s *Shard) inexact(n *dsl.Node) bool {
	return s.AtLeastOnce || s.Last.Verdicts.Outside(n).Broken
}

// brokenIn returns the BrokenError of a node among joined errors, or nil. It does not match sinks by name, since a sink
// may have the name of a source.
func brokenIn(err error, n *dsl.Node) *connectors.BrokenError {
	switch e := err.(type) {
	case *outbox.SinkError:
		if e.Sink == n {
			return as[*connectors.BrokenError](e)
		}
	case *connectors.BrokenError:
		if n.Kind != dsl.Sink && e.Node == n.Name {
			return e
		}
	case interface{ Unwrap() error }:
		return brokenIn(e.Unwrap(), n)
	case interface{ Unwrap() []error }:
		for _, err := range e.Unwrap() {
			if broken := brokenIn(err, n); broken != nil {
				return broken
			}
		}
	}
	return nil
}

// doubts collects the doubts that running connectors report from their goroutines, and commits them with the next
// epoch.
type doubts struct {
	commit.NopParticipant
	*Options
	last *committed.Epoch

	mu        sync.Mutex
	reported  map[*dsl.Node]string
	dismissed map[*dsl.Node]string
}

// DismissDoubts makes the shard ignore the next report of the given reason from each node. The user has accepted these
// doubts, but a source that starts finds again what the take-over's verification has found.
func (s *Shard) DismissDoubts(reasons map[*dsl.Node]string) {
	s.doubts.mu.Lock()
	defer s.doubts.mu.Unlock()
	s.doubts.dismissed = reasons
}

// doubtsOf is the connectorenv.Doubts of one node.
type doubtsOf struct {
	all  *doubts
	node *dsl.Node
}

func (d doubtsOf) Doubt(reason string) {
	d.all.mu.Lock()
	defer d.all.mu.Unlock()
	if d.all.dismissed[d.node] == reason {
		delete(d.all.dismissed, d.node)
		return
	}
	if d.all.reported == nil {
		d.all.reported = map[*dsl.Node]string{}
	}
	d.all.reported[d.node] = cmp.Or(d.all.reported[d.node], reason)
}

func (d *doubts) drainReported() map[*dsl.Node]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	reported := d.reported
	d.reported = nil
	return reported
}

// collect warns of each node that has become doubtful, and hands its verdict to the next epoch.
func (d *doubts) collect() {
	for n, reason := range d.drainReported() {
		v := connectors.Verdict{Reason: reason}
		if d.last.Verdicts.Outside(n).Reason == "" {
			d.last.Verdicts.SetOutside(n, v)
			d.Logger.Warn(d.Plan.Graph.Hide(fmt.Sprintf("%s %s: %s; %s", n.Kind, n.Name, reason, Remedy(d.Plan, n, d.ConnectorOf(d.Progress, n), v, nil))))
		}
	}
}

func (d *doubts) Due() bool {
	d.collect()
	return d.last.Verdicts.HasNew()
}

func (d *doubts) Record(context.Context, *commit.Epoch) error {
	d.collect()
	return nil
}

var _ connectorenv.Doubts = doubtsOf{}
