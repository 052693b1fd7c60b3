package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// rebuild recomputes the state of p.rebuilding from the input that was already read.
//
// Rewinding the pipeline would make other operators count that input twice and sinks receive
// duplicates. Instead a second pipeline, the replay, runs only the upstream subgraph, with its
// own state and with its output discarded. It stops exactly at the committed positions and
// watermarks, so its state is what the new version would have had there. If the windows differ,
// it holds back results that the old version has not emitted (see emitted.go).
//
// One epoch, which moves no position, then replaces the old state and records which sinks must be
// refreshed (see refresh.go). After a crash before that
// commit, the next run restarts the rebuild. (To rebuild while the old version is running, a
// replay would have to catch up with it repeatedly before replacing the state.)
func (p *Pipeline) rebuild(ctx context.Context) error {
	operators := slices.Clone(p.rebuilding)
	for _, r := range p.refreshes {
		if r.replays && !slices.Contains(operators, r.table()) {
			operators = append(operators, r.table()) // only for its rows; its state stays
		}
	}
	reloaded := slices.DeleteFunc(p.reloading, func(n *dsl.Node) bool { return slices.Contains(operators, n) })
	p.rebuilding, p.reloading = append(p.rebuilding, reloaded...), nil
	if len(operators)+len(reloaded) == 0 {
		return nil
	}
	var names []string
	for _, n := range slices.Concat(operators, reloaded) {
		names = append(names, n.Name)
	}
	p.logger.Info("reading the input again to rebuild state", "operators", names)
	p.life.set(StatusRebuilding, "")
	began := time.Now()
	r, err := p.openReplay(ctx, newReplayGraph(p.plan.graph, operators, reloaded))
	if err != nil {
		return err
	}
	p.replaying.Store(r)
	if err = r.run(ctx); err == nil && len(p.rebuilding) > 0 {
		err = p.adopt(ctx, r)
	}
	p.replaying.Store(nil)
	if err = errors.Join(err, r.backend.closeStates()); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	p.logger.Info("state has been rebuilt", "operators", names, "rows", r.rowsIn.load(), "took", time.Since(began))
	p.rebuilding = nil
	p.life.set(StatusRestoring, "")
	return nil
}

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
	o, g := p.options, *p.plan.graph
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
	for _, f := range r.plan.sources {
		if rows := scans[f.head]; rows != nil {
			r.sources[f.head] = rows
			r.splits[f.head], err = rows.Splits(ctx)
			for _, s := range r.splits[f.head] {
				r.ends[splitKey{f.head.Name, s.ID}] = splitState{watermark: columnar.MinTime}
			}
		} else {
			err = r.addSource(ctx, p, f.head, splits)
		}
		if err != nil {
			return nil, fmt.Errorf("source %s: %w", f.head.Name, err)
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
		from := dsl.Edge{From: graph.node(r.table()), Port: pathTo(r.sink.Inputs[0][0]).edges[0].Port}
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
	if n.Source.Whole && unread && feedsTable(p.plan.graph, n, p.rebuilding) {
		splits = nil // its rows arrive when the pipeline continues
	}
	r.splits[n], r.sources[n] = splits, &replayedSource{src, splits, n.Name, r.ends}
	arrival, reached := p.last.initialWatermark(n, listed), p.last.sourceWatermark(n, listed[n])
	releases := n.Source.Bounded && p.plan.releasesAtEnd(n)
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
	for _, f := range r.plan.stages {
		if timing := f.head.Op.Timing; timing != nil {
			at, known := r.emitted[r.last.stableName(f.head)]
			if !known {
				return columnar.MinTime
			}
			to = max(to, addTime(at, timing.Lateness))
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

// adopt replaces the state in the changelog with that of a replay.
func (p *Pipeline) adopt(ctx context.Context, r *replay) error {
	began := time.Now()
	err := p.commitState(ctx, r)
	p.last.unannounced, p.last.inDoubt = false, nil // no task took part, and state is reloaded next
	if err != nil && time.Since(began) >= p.limits.timeout {
		p.limits.timedOut(p.uncommitted.Load())
		return fmt.Errorf("%w: writing the state exceeded the transaction timeout: %v", connectors.ErrTransient, err)
	}
	return err
}

func (p *Pipeline) commitState(ctx context.Context, r *replay) error {
	ours := func(key []byte) (bool, error) {
		name, err := statestore.Operator(key)
		return slices.ContainsFunc(p.rebuilding, func(n *dsl.Node) bool { return p.last.stableName(n) == name }), err
	}
	err := p.replaceRecords(ctx, p.plan.changelogTopic(), ours, func(put putRecord) error {
		for _, n := range p.rebuilding {
			for _, t := range r.backend.states[r.graph.node(n)].tasks {
				if err := t.View(p.last.stableName(n)).Entries(put); err != nil {
					return fmt.Errorf("operator %s: %w", n.Name, err)
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, n := range p.rebuilding {
		p.last.upstreamHashes[p.last.stableName(n)] = upstreamHash(p.plan.graph, n)
		p.last.fingerprints.confirm(p.last.stableName(n))
		maps.Copy(p.last.fingerprints.Formats, p.last.sourceFormats(n, dsl.Legacy{}))
		if _, recorded := p.last.fingerprints.Expressions[p.last.stableName(n)]; recorded {
			p.last.fingerprints.Expressions[p.last.stableName(n)] = p.plan.ownExpressions(n)
		}
	}
	return p.commit(ctx, newEpoch(p.last.number.Load()+1), newBarrierAcks(0))
}

type putRecord func(partition int32, key, value []byte) error

// replaceRecords replaces the keys of a compacted topic that match ours. It appends the records
// from write, then tombstones for the remaining keys.
func (p *Pipeline) replaceRecords(ctx context.Context, topic string, ours func(key []byte) (bool, error), write func(putRecord) error) error {
	had, err := p.keysOf(ctx, topic, ours)
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", topic, err)
	}
	now := time.Now().UnixMilli()
	err = write(func(partition int32, key, value []byte) error {
		delete(had, topicKey{partition, string(key)})
		p.uncommitted.Add(int64(len(key) + len(value)))
		return p.writer.Append(topic, partition, now, key, value)
	})
	for k := range had {
		if err == nil {
			err = p.writer.Append(topic, k.partition, now, []byte(k.key), nil)
		}
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return nil
}

// topicKey is a key of a compacted topic.
type topicKey struct {
	partition int32
	key       string
}

// keysOf returns the live keys of a compacted topic that match ours.
func (j *job) keysOf(ctx context.Context, topic string, ours func(key []byte) (bool, error)) (map[topicKey]bool, error) {
	t, err := j.client.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	from, keys := map[client.TopicPartition]int64{}, map[topicKey]bool{}
	for i := range t.Partitions {
		from[client.TopicPartition{Topic: topic, Partition: int32(i)}] = 0
	}
	err = j.replay(ctx, from, func(tp client.TopicPartition, key, value []byte) error {
		if mine, err := ours(key); !mine || err != nil {
			return err
		}
		if k := (topicKey{tp.Partition, string(key)}); value != nil {
			keys[k] = true
		} else {
			delete(keys, k)
		}
		return nil
	})
	return keys, err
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
func (discardSink) Committed(context.Context) error                 { return nil }
func (discardSink) Aborted()                                        {}
func (discardSink) Close() error                                    { return nil }
