package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators/columnar"
)

// replay reruns part of a pipeline up to that pipeline's committed positions.
type replay struct {
	*Pipeline
	graph      *replayGraph
	splits     map[*dsl.Node][]connectors.Split
	ends       map[splitKey]splitState // of the splits
	releasable map[splitKey]bool       // splits that no operator was waiting for
	emitted    map[string]int64        // copied from the pipeline's committedEpoch
}

func (p *Pipeline) openReplay(ctx context.Context, graph *replayGraph) (*replay, error) {
	scans, err := p.scanTables(ctx, graph)
	if err != nil {
		return nil, err
	}
	for _, k := range p.backend.states {
		k.release() // frees memory for the replay; loadStates reloads it
	}
	o, g := p.options, *p.plan.Graph
	g.Options.Checkpoint = 0
	var sinks map[*dsl.Node]*sharedSink
	g.Nodes, sinks = p.replaySinks(graph)
	o.Graph, o.FS, o.StateDir = &g, vfs.Memory(), "/replay"
	r := &replay{newPipeline(o), graph, map[*dsl.Node][]connectors.Split{}, map[splitKey]splitState{}, map[splitKey]bool{}, p.last.emitted}
	r.client, r.writer, r.member, r.last.names, r.sinks = p.client, &replayLog{}, p.member, p.last.names, sinks
	splits, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range r.plan.Sources {
		if rows := scans[f.Head]; rows != nil {
			r.sources[f.Head] = rows
			r.splits[f.Head], err = rows.Splits(ctx)
			for _, s := range r.splits[f.Head] {
				r.ends[splitKey{f.Head.Name, s.ID}] = splitState{watermark: columnar.MinTime}
			}
		} else {
			err = r.addSource(ctx, p, f.Head, splits)
		}
		if err != nil {
			return nil, fmt.Errorf("source %s: %w", f.Head.Name, err)
		}
	}
	if err := r.backend.openStates(); err != nil {
		return nil, err
	}
	for _, k := range r.backend.states {
		if err := r.backend.makeTasks(k); err != nil {
			return nil, errors.Join(err, r.backend.closeStates())
		}
	}
	return r, nil
}

// scanTables returns the rows of each source that stands for a table's state.
func (p *Pipeline) scanTables(ctx context.Context, graph *replayGraph) (map[*dsl.Node]*tablerows.Copy, error) {
	if len(graph.scans) == 0 {
		return nil, nil
	}
	if err := p.backend.loadStates(ctx); err != nil {
		return nil, err
	}
	scans := map[*dsl.Node]*tablerows.Copy{}
	for source, table := range graph.scans {
		rows := tablerows.NewCopy(source.Schema)
		if scans[source] = rows; table == nil {
			continue
		}
		err := p.backend.scanTable(table, func(b *columnar.Batch) error { return rows.Write(b, nil) })
		if err := errors.Join(err, rows.Committed(ctx)); err != nil {
			return nil, err
		}
	}
	return scans, nil
}

// replaySinks returns the nodes of a replay and its sinks. The pipeline's own discard their rows.
// Further ones collect the tables that a refresh needs and cannot scan.
func (p *Pipeline) replaySinks(graph *replayGraph) ([]*dsl.Node, map[*dsl.Node]*sharedSink) {
	nodes, sinks := slices.Clone(graph.nodes), map[*dsl.Node]*sharedSink{}
	for i, n := range nodes {
		if n.Kind == dsl.Sink {
			discard := *n
			discard.Sink, nodes[i] = &connectors.SinkPlan{}, &discard
			sinks[&discard] = &sharedSink{node: &discard, after: discardSink{}}
		}
	}
	for _, r := range p.refreshes {
		if !r.replays {
			continue
		}
		from := dsl.Edge{From: graph.node(r.table()), Port: plan.PathTo(r.sink.Inputs[0][0]).Edges[0].Port}
		collect := &dsl.Node{Name: r.sink.Name + ".rows", Kind: dsl.Sink, Schema: from.Schema(), Inputs: [][]dsl.Edge{{from}}, Sink: &connectors.SinkPlan{}}
		r.rows = tablerows.NewCopy(from.Schema())
		nodes, sinks[collect] = append(nodes, collect), &sharedSink{node: collect, after: r.rows}
	}
	return nodes, sinks
}

// addSource decides which splits of a source are replayed, and where each ends.
func (r *replay) addSource(ctx context.Context, p *Pipeline, n *dsl.Node, listed map[*dsl.Node][]connectors.Split) error {
	src, unread := p.sources[n].(connectors.Replayer), p.last.isUnread(n)
	splits := withRetired(n, p.sources[n], listed[n], p.last.positionsOf(n.Name))
	if n.Source.Whole && unread && feedsTable(p.plan.Graph, n, p.rebuilding) {
		splits = nil // its rows arrive when the pipeline continues
	}
	r.splits[n], r.sources[n] = splits, &replayedSource{src, splits, n.Name, r.ends}
	arrival, reached := p.last.initialWatermark(n, listed), p.last.sourceWatermark(n, listed[n])
	releases := n.Source.Bounded && p.plan.ReleasesAtEnd(n)
	for i, s := range splits {
		key := splitKey{n.Name, s.ID}
		at := p.last.positions[key]
		if !at.known {
			at.watermark = arrival
		}
		// A new or retired file did not hold windows open in the last epoch.
		absent := connectors.LogTopic(n.Source) == "" && !unread && (!at.known || i >= len(listed[n]))
		if absent {
			at.watermark = max(at.watermark, reached)
		}
		r.ends[key] = at
		if releases {
			e, err := src.Extent(ctx, s, at.position)
			if err != nil {
				return err
			}
			r.releasable[key] = e.Ended || absent
		}
	}
	return nil
}

// withRetired returns the listed splits of a source, followed by those that were read and are
// no longer listed, such as files that were renamed or deleted.
func withRetired(n *dsl.Node, src connectors.Source, listed []connectors.Split, committed map[string][]byte) []connectors.Split {
	if _, ok := src.(connectors.Resumer); !ok || n.Source.Whole {
		return listed
	}
	all, retired := slices.Clone(listed), maps.Clone(committed)
	for _, s := range listed {
		delete(retired, s.ID)
	}
	for _, id := range slices.Sorted(maps.Keys(retired)) {
		all = append(all, connectors.Split{ID: id, Partition: int32(len(all))})
	}
	return all
}

// feedsTable reports whether one of the operators computes a table from the table of a source.
// Such an operator must not be rebuilt from a newer version of a reference file: the pipeline
// then sends it the difference between the versions, which it would count twice.
func feedsTable(g *dsl.Graph, source *dsl.Node, operators []*dsl.Node) bool {
	fed := map[*dsl.Node]bool{source: true}
	for _, n := range g.Nodes {
		for _, e := range slices.Concat(n.Inputs...) {
			fed[n] = fed[n] || fed[e.From] && n.Table != nil
		}
	}
	return slices.ContainsFunc(operators, func(n *dsl.Node) bool { return fed[n] })
}

// run replays all input, retrying after recoverable failures.
func (r *replay) run(ctx context.Context) error {
	c := &coordinator{p: r.Pipeline, ctx: ctx, stopping: ctx.Done(), owned: true}
	for {
		err := r.generation(c)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if failed := c.afterFailure(err); failed != nil {
			return failed
		}
		if !c.owned {
			return err
		}
	}
}

func (r *replay) generation(c *coordinator) error {
	if _, err := r.discover(c.ctx); err != nil {
		return err
	}
	g, err := r.buildGeneration(c.ctx, r.splits)
	if err != nil {
		return err
	}
	for _, s := range g.splits {
		s.finalWatermark = max(r.ends[s.key].watermark, r.closingWatermark())
		s.releasable.Store(r.releasable[s.key]) // other splits never send MaxTime
	}
	for _, t := range g.tasks {
		if at, known := r.emitted[r.last.stableName(t.node)]; known && t.node.Op.Timing != nil {
			t.limit = holdBack(t.node.Op.Timing, at)
		}
	}
	g.run()
	for ended := false; !ended; {
		if err := r.runEpoch(c, g, &ended); err != nil {
			return errors.Join(err, g.stop())
		}
	}
	return g.stop()
}

// closingWatermark returns a watermark that closes all results already emitted, or MinTime if
// those are unknown. It exceeds the pipeline's watermark if lateness was increased.
func (r *replay) closingWatermark() int64 {
	to := columnar.MinTime
	for _, f := range r.plan.Stages {
		if timing := f.Head.Op.Timing; timing != nil {
			at, known := r.emitted[r.last.stableName(f.Head)]
			if !known {
				return columnar.MinTime
			}
			to = max(to, eventtime.Add(at, timing.Lateness))
		}
	}
	return to
}

// runEpoch runs one epoch and sets ended if it was the last.
func (r *replay) runEpoch(c *coordinator, g *generation, ended *bool) error {
	if err := c.awaitEpochEnd(g); err != nil {
		return err
	}
	if c.stopped() {
		return errStopped
	}
	*ended = g.ended()
	e := newEpoch(r.last.number.Load() + 1)
	acks, err := g.barrier(e)
	if err != nil {
		return err
	}
	if err := c.commitIfNeeded(e, acks); err != nil {
		return err
	}
	r.last.unannounced = false
	close(e.decided)
	return nil
}

// replayedSource reads a source of the pipeline again.
type replayedSource struct {
	connectors.Replayer
	splits []connectors.Split
	node   string
	ends   map[splitKey]splitState
}

// Splits implements connectors.Source.
func (s *replayedSource) Splits(context.Context) ([]connectors.Split, error) { return s.splits, nil }

// Open implements connectors.Source.
func (s *replayedSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	return s.Replay(ctx, split, pos, s.ends[splitKey{s.node, split.ID}].position)
}

// Close implements connectors.Source. The pipeline keeps using the underlying source.
func (*replayedSource) Close() error { return nil }

// discardSink drops the output of a replay, which the real sinks already have.
type discardSink struct{}

func (discardSink) Write(*columnar.Batch, func(int32, error)) error { return nil }

func (discardSink) Committed(context.Context) error { return nil }

func (discardSink) Aborted() {}

func (discardSink) Close() error { return nil }
