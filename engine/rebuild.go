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
// One epoch, which moves no position, then replaces the old state. After a crash before that
// commit, the next run restarts the rebuild. (To rebuild while the old version is running, a
// replay would have to catch up with it repeatedly before replacing the state.)
func (p *Pipeline) rebuild(ctx context.Context) error {
	if len(p.rebuilding) == 0 {
		return nil
	}
	for _, k := range p.backend.states {
		k.release() // frees memory for the replay; loadStates reloads it
	}
	var names []string
	for _, n := range p.rebuilding {
		names = append(names, n.Name)
	}
	p.logger.Info("reading the input again to rebuild state", "operators", names)
	p.life.set(StatusRebuilding, "")
	began := time.Now()
	r, err := p.openReplay(ctx)
	if err != nil {
		return err
	}
	p.replaying.Store(r)
	if err = r.run(ctx); err == nil {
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
	log        *replayLog
	splits     map[*dsl.Node][]connectors.Split
	ends       map[splitKey]splitState // of the splits
	releasable map[splitKey]bool       // splits that no operator was waiting for
	emitted    map[string]int64        // copied from the pipeline's committedEpoch
}

func (p *Pipeline) openReplay(ctx context.Context) (*replay, error) {
	o, g := p.options, *p.plan.graph
	g.Nodes, g.Options.Checkpoint = upstreamOf(&g, p.rebuilding), 0
	log := &replayLog{partitions: p.writer.Partitions, tables: map[string]map[topicKey]memoryRecord{}}
	sinks, changed := map[*dsl.Node]*sharedSink{}, downstreamOf(&g, p.rebuilding...)
	for i, n := range g.Nodes {
		switch {
		case n.Kind != dsl.Sink:
		case n.Table != nil && changed[n]:
			log.tables[n.Sink.Topic] = map[topicKey]memoryRecord{}
		default:
			discard := *n
			discard.Sink, g.Nodes[i] = &connectors.SinkPlan{}, &discard
			sinks[&discard] = &sharedSink{node: &discard, after: discardSink{}}
		}
	}
	o.Graph, o.FS, o.StateDir = &g, vfs.Memory(), "/replay"
	r := &replay{newPipeline(o), log, map[*dsl.Node][]connectors.Split{}, map[splitKey]splitState{}, map[splitKey]bool{}, p.last.emitted}
	r.client, r.writer, r.member, r.last.names, r.sinks = p.client, log, p.member, p.last.names, sinks
	r.loadProvisional(newSplitsLog())
	splits, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range r.plan.sources {
		if err := r.addSource(ctx, p, f.head, splits); err != nil {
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

// addSource decides which splits of a source are replayed, and where each ends.
func (r *replay) addSource(ctx context.Context, p *Pipeline, n *dsl.Node, listed map[*dsl.Node][]connectors.Split) error {
	src, unread := p.sources[n].(connectors.Replayer), p.last.isUnread(n)
	splits := withRetired(n, p.sources[n], listed[n], p.last.positionsOf(n.Name))
	if n.Source.Whole && unread && feedsTable(p.plan.graph, n, p.rebuilding) {
		splits = nil // its rows arrive when the pipeline continues
	}
	r.splits[n], r.sources[n] = splits, &replayedSource{src, splits, n.Name, r.ends}
	arrival, reached := p.last.initialWatermark(n, listed), p.last.sourceWatermark(n, listed[n])
	releases := n.Source.Bounded && (p.plan.tables[n] || !p.plan.graph.Bounded()) // see endofinput.go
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
	now := time.Now().UnixMilli()
	err := p.replaceRecords(ctx, p.plan.changelogTopic(), ours, func(put putRecord) error {
		for _, n := range p.rebuilding {
			for _, t := range r.backend.states[n].tasks {
				err := t.View(p.last.stableName(n)).Entries(func(partition int32, key, value []byte) error {
					return put(partition, now, key, value)
				})
				if err != nil {
					return fmt.Errorf("operator %s: %w", n.Name, err)
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for topic, rows := range r.log.tables {
		all := func([]byte) (bool, error) { return true, nil }
		err := p.replaceRecords(ctx, topic, all, func(put putRecord) error {
			for _, row := range rows {
				if err := put(row.Partition, row.ms, row.key, row.value, row.headers...); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, n := range p.rebuilding {
		p.last.upstreamHashes[p.last.stableName(n)] = upstreamHash(p.plan.graph, n)
	}
	return p.commit(ctx, newEpoch(p.last.number.Load()+1), newBarrierAcks(0))
}

type putRecord func(partition int32, ms int64, key, value []byte, headers ...client.Header) error

// replaceRecords replaces the keys of a compacted topic that match ours. It appends the records
// from write, then tombstones for the remaining keys.
func (p *Pipeline) replaceRecords(ctx context.Context, topic string, ours func(key []byte) (bool, error), write func(putRecord) error) error {
	had, err := p.keysOf(ctx, topic, ours)
	if err != nil {
		return fmt.Errorf("read the keys of %s: %w", topic, err)
	}
	err = write(func(partition int32, ms int64, key, value []byte, headers ...client.Header) error {
		delete(had, topicKey{partition, string(key)})
		p.uncommitted.Add(int64(len(key) + len(value)))
		return p.writer.Append(topic, partition, ms, key, value, headers...)
	})
	for k := range had {
		if err == nil {
			err = p.writer.Append(topic, k.partition, time.Now().UnixMilli(), []byte(k.key), nil)
		}
	}
	if err != nil {
		return fmt.Errorf("write to %s: %w", topic, err)
	}
	return nil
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
