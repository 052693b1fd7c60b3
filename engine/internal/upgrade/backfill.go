package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// backfill runs part of a pipeline again in a temporary shard, up to the pipeline's committed positions.
type backfill struct {
	shard      *shard.Shard
	graph      *backfillGraph
	splits     shard.Splits
	ends       map[committed.SplitKey]committed.SplitState // where each split ends
	releasable map[committed.SplitKey]bool                 // splits that may send MaxTime, since no operator was waiting for them
	last       *committed.Epoch                            // the pipeline's last epoch
	starts     map[committed.SplitKey]int64                // see backfillPlan
}

// openBackfill prepares a planned backfill: it copies the rows that come from state, and decides where each split ends.
// The backfill also collects the tables for the refreshes in collecting. The caller must discard its state.
func openBackfill(ctx context.Context, s *shard.Shard, w *Work, planned *backfillPlan, collecting []*refresh) (*backfill, error) {
	graph := planned.graph
	if err := w.checkWaitingRows(ctx, s, graph); err != nil {
		return nil, err
	}
	scans, err := w.listState(ctx, s, graph)
	if err != nil {
		return nil, err
	}
	s.State.Release() // frees memory for the backfill; the take-over loads it again
	g := *s.Plan.Graph
	g.Options.Checkpoint = 0
	var sinks dataflow.Sinks
	g.Nodes, sinks = w.backfillSinks(s, graph, collecting)
	b := &backfill{s.NewBackfill(&g, sinks), graph, shard.Splits{}, map[committed.SplitKey]committed.SplitState{}, map[committed.SplitKey]bool{}, s.Last, planned.starts}
	b.shard.Journals = planned.journals
	for n, spared := range planned.spared {
		b.shard.Last.Provenance.Spare(n, spared)
	}
	splits, err := s.Discover(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range b.shard.Plan.Sources {
		rows := scans[f.Head]
		if f.Head.Source.Whole && s.Last.Positions.IsUnread(f.Head) && feedsTable(s.Plan.Graph, f.Head, graph.operators) {
			rows = w.newList(s, f.Head) // its rows arrive when the pipeline continues, but its table needs a split's barriers
		}
		if rows != nil {
			b.shard.Sources[f.Head] = rows
			b.splits[f.Head], err = rows.Splits(ctx)
			end := committed.SplitState{Watermark: columnar.MinTime}
			if table := graph.originals[f.Head]; table != nil { // keep the table's watermark, so that the same rows wait for the table
				end.Watermark = s.Last.Positions.SourceWatermark(table, splits[table])
			}
			for _, split := range b.splits[f.Head] {
				b.ends[committed.SplitKey{Source: f.Head.Name, Split: split.ID}] = end
			}
		} else {
			err = b.addSource(ctx, s.Plan, f.Head, s.Sources[f.Head], splits)
		}
		if err != nil {
			return nil, fmt.Errorf("source %s: %w", f.Head.Name, err)
		}
	}
	if err := b.shard.State.LoadCheckpoints(nil); err != nil { // a backfill has no checkpoints
		return nil, errors.Join(err, b.shard.State.Discard())
	}
	return b, nil
}

// listState copies rows from operator state into a list for each source that the graph has added.
func (w *Work) listState(ctx context.Context, s *shard.Shard, graph *backfillGraph) (map[*dsl.Node]*tablerows.List, error) {
	lists, loaded := map[*dsl.Node]*tablerows.List{}, false
	for source, rows := range graph.added {
		list := w.newList(s, source)
		lists[source] = list
		if rows == nil {
			continue
		}
		if !loaded {
			if err := s.State.Load(ctx); err != nil {
				return nil, err
			}
			loaded = true
		}
		add := func(b *columnar.Batch) error { return cmp.Or(list.Add(b), ctx.Err()) }
		if rows.StoredRows == nil {
			add = withoutSpared(s.Last, rows.owner, add)
		}
		if err := rows.scan(presentState{s.State, w.converted}, add); err != nil {
			return nil, fmt.Errorf("list the state of %s: %w", rows.owner.Name, err)
		}
	}
	return lists, nil
}

// newList returns an empty list for the rows of a source, which lasts until Close.
func (w *Work) newList(s *shard.Shard, source *dsl.Node) *tablerows.List {
	bag := s.State.NewBag()
	w.bags = append(w.bags, bag)
	return tablerows.NewList(source.Schema, source.Table != nil, bag)
}

// backfillSinks returns the nodes of a backfill and its sinks. The pipeline's own sinks are replaced by sinks that
// discard their rows. Added sinks collect the tables that a refresh needs and cannot scan.
func (w *Work) backfillSinks(s *shard.Shard, graph *backfillGraph, collecting []*refresh) ([]*dsl.Node, dataflow.Sinks) {
	nodes, sinks := slices.Clone(graph.nodes), dataflow.Sinks{}
	for i, n := range nodes {
		if n.Kind == dsl.Sink {
			discard := *n
			discard.Sink, nodes[i] = &connectors.SinkPlan{}, &discard
			sinks[&discard] = &dataflow.Sink{Node: &discard, After: discardSink{}}
		}
	}
	for _, r := range collecting {
		from := plan.PathTo(r.sink.Inputs[0][0]).Edges[0]
		collect := &dsl.Node{Name: r.sink.Name + ".rows", Kind: dsl.Sink, Schema: from.Schema(), Inputs: [][]dsl.Edge{graph.rowsOf(from)}, Sink: &connectors.SinkPlan{}}
		r.rows = w.newCopy(s, from.Schema())
		nodes, sinks[collect] = append(nodes, collect), &dataflow.Sink{Node: collect, After: r.rows}
	}
	return nodes, sinks
}

// addSource decides which splits of a source are replayed, and where each ends.
func (b *backfill) addSource(ctx context.Context, p *plan.Plan, n *dsl.Node, source connectors.Source, listed shard.Splits) error {
	src, unread := source.(connectors.Replayer), b.last.Positions.IsUnread(n)
	splits := withRetired(n, source, listed[n], b.last.Positions.Of(n.Name))
	b.splits[n], b.shard.Sources[n] = splits, &backfillSource{src, splits, n.Name, b.starts, b.ends}
	arrival, reached := b.last.Positions.InitialWatermark(n, listed), b.last.Positions.SourceWatermark(n, listed[n])
	releases := n.Source.Bounded && p.ReleasesAtEnd(n)
	for i, s := range splits {
		key := committed.SplitKey{Source: n.Name, Split: s.ID}
		at := b.last.Positions.At(n, s.ID)
		if !at.Known {
			at.Watermark = arrival
		}
		// A new or retired file did not hold windows open in the last epoch.
		absent := p.SourceTopics(n) == "" && !unread && (!at.Known || i >= len(listed[n]))
		if absent {
			at.Watermark = max(at.Watermark, reached)
		}
		b.ends[key] = at
		if m, ok := source.(connector.Marker); ok {
			m.ResumeMarks(s.ID, b.last.Positions.MarksOf(n, s.ID))
		}
		if releases {
			e, err := src.Extent(ctx, s, at.Position)
			if err != nil {
				return err
			}
			b.releasable[key] = e.Ended || absent
		}
	}
	return nil
}

// withRetired returns the listed splits of a source, followed by the retired splits: splits that were read and are no
// longer listed, such as files that were renamed or deleted.
func withRetired(n *dsl.Node, src connectors.Source, listed []connectors.Split, committed map[string][]byte) []connectors.Split {
	if _, ok := src.(connector.Resumer); !ok || n.Source.Whole {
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

// bound makes an execution of the backfill end at the pipeline's watermarks.
func (b *backfill) bound(ex *dataflow.Execution) {
	for _, n := range b.graph.waitingLookups() {
		ex.KeepWaiting(n)
	}
	flushAt := b.flushWatermark()
	ex.PrepareBackfill(func(source *dsl.Node, split string) (int64, bool) {
		key := committed.SplitKey{Source: source.Name, Split: split}
		return max(b.ends[key].Watermark, flushAt), b.releasable[key] // other splits never send MaxTime
	}, func(n *dsl.Node) int64 {
		if at, known := b.last.Operators.EmittedBy(n); known && n.Op.Timing != nil && !b.last.Operators.HasEnded(n) {
			return committed.HoldBack(n.Op.Timing, at)
		}
		return columnar.MaxTime
	})
}

// flushWatermark returns a watermark that closes all results which the pipeline has already emitted, or MinTime if that
// is unknown. It exceeds the pipeline's watermark if lateness was increased, or if a new file has only older rows. An
// operator's watermark still cannot pass the watermarks of the operators upstream.
func (b *backfill) flushWatermark() int64 {
	to := columnar.MinTime
	for _, f := range b.shard.Plan.Stages {
		if timing := f.Head.Op.Timing; timing != nil {
			if at, known := b.last.Operators.EmittedBy(f.Head); known {
				to = max(to, eventtime.Add(at, timing.Lateness))
			} else if f.Head.DecidesLate {
				return columnar.MinTime
			}
		}
	}
	return to
}

// backfillSource reads a source of the pipeline again.
type backfillSource struct {
	connectors.Replayer
	splits []connectors.Split
	node   string
	starts map[committed.SplitKey]int64
	ends   map[committed.SplitKey]committed.SplitState
}

// Splits implements connectors.Source.
func (s *backfillSource) Splits(context.Context) ([]connectors.Split, error) { return s.splits, nil }

// Open implements connectors.Source.
func (s *backfillSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	key := committed.SplitKey{Source: s.node, Split: split.ID}
	if start, planned := s.starts[key]; planned && pos == nil { // the reader fails if retention has deleted this offset
		pos = committed.PositionOf(start)
	}
	return s.Replay(ctx, split, pos, s.ends[key].Position)
}

// SharesTasks implements connector.SharingSource.
func (s *backfillSource) SharesTasks() bool {
	source, ok := s.Replayer.(connector.SharingSource)
	return ok && source.SharesTasks()
}

// Close implements connectors.Source. The pipeline keeps using the underlying source.
func (*backfillSource) Close() error { return nil }

// discardSink drops the output of a backfill, which the real sinks already have.
type discardSink struct{}

func (discardSink) Write(*columnar.Batch, func(int32, error)) error { return nil }

func (discardSink) Committed(context.Context) error { return nil }

func (discardSink) Aborted() {}

func (discardSink) Close() error { return nil }

var (
	_ connectors.Replayer     = (*backfillSource)(nil)
	_ connector.SharingSource = (*backfillSource)(nil)
)
