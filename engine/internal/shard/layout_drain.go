package shard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/plan"
)

// A new version of a distributed pipeline can begin only at a cut. After a failure, the first of these cases that
// applies leads to a cut:
//
//  1. A row has failed ahead of the exchange. The old version drains without reading it, and only then exits.
//  2. The new version can use the state as it is. It drains, and converts the rows between the shards
//     if their columns differ; see plan.Refit.
//  3. The new version ends the layout by force, if a rebuild makes up for all rows between the shards; see committed.Abandoned.

// DrainAfter reports whether the shards can reach a cut despite a failure that ends the run. The shard then reads no
// source before that cut.
func (s *Shard) DrainAfter(err error) bool {
	failure := as[*dataflow.RowFailure](err)
	if failure == nil || !s.Distributed() || !s.owned || s.cuts.readsNothing {
		return false
	}
	failed := func(n *dsl.Node) bool {
		delivers := n.Kind == dsl.Sink && n.Sink.Outbox != nil
		return !delivers && strings.HasPrefix(n.Name+".", failure.Node+".") // computed keys fail in their operator's name
	}
	s.cuts.readsNothing = slices.ContainsFunc(s.Plan.Sources, func(f *plan.Fragment) bool {
		return dataflow.IsLateBehind(failure, f.Head) || failed(f.Head) || slices.ContainsFunc(f.Nodes, failed) || slices.ContainsFunc(f.Sinks, failed)
	})
	return s.cuts.readsNothing
}

// Drains reports whether this version can bring a layout to a cut.
func (s *Shard) Drains(of *layout.Layout) bool {
	if !of.Distributed() || of.Shape == s.Shape {
		return true
	}
	_, ok := committed.Refits(s.Plan, of.Traffic)
	return ok
}

// Drainable reports whether this version or a running worker can bring a layout to a cut.
func (s *Shard) Drainable(ctx context.Context, of *layout.Layout) bool {
	if s.Drains(of) {
		return true
	}
	workers, err := membership.Describe(ctx, s.Client, s.Plan.Graph.Name)
	// A user who only plans may be unable to see the group.
	return err != nil || slices.ContainsFunc(workers, func(w membership.Worker) bool { return w.Version == of.Version })
}

// FenceOthers makes the last commits of the other shards final. It fails while a worker of their version is in the group.
func (s *Shard) FenceOthers(ctx context.Context) error {
	of := s.Last.Layout
	if s.group == nil || s.group.Has(of.Version) {
		return s.UndrainableError()
	}
	if err := s.checkTransactional(); err != nil {
		return err
	}
	return s.initShardIDs(ctx, 1, of.Shards)
}

// UndrainableError returns the error of a version that cannot bring the layout to a cut without losing rows.
func (s *Shard) UndrainableError() error {
	name := s.Plan.Graph.Name
	return fmt.Errorf("pipeline %s was not stopped cleanly while it was distributed, and this version cannot take the rows that are between its shards: %s", name, Detour(name))
}

// Detour returns the instructions for bringing a pipeline to a cut with its previous version.
func Detour(pipeline string) string {
	return fmt.Sprintf("run `millrace pipeline pause %s`, run the previous file and program until the status is paused, stop them, and resume with this version; "+
		"if one of those rows fails, give that run a sink `from: errors`", pipeline)
}

// startPeers resumes the exchange with the other shards for a new execution. It returns nil if the layout has only one
// shard.
func (s *Shard) startPeers() *dataflow.Peers {
	peers := s.peers.Start(s.cuts.needed)
	if peers == nil {
		return nil
	}
	reshaped := s.Last.Layout.Shape != s.Shape
	if reshaped {
		peers.Refits, _ = committed.Refits(s.Plan, s.Last.Layout.Traffic) // the take-over has checked them
		peers.Detour = Detour(s.Plan.Graph.Name)
	}
	if reshaped || s.cuts.readsNothing {
		s.peers.Drain()
	}
	return peers
}
