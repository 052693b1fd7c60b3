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
	p.Life.Set(StatusRebuilding, "")
	began := time.Now()
	r, err := p.openReplay(ctx, newReplayGraph(p.plan.Graph, operators, reloaded))
	if err != nil {
		return err
	}
	p.Progress.Replay.Store(r.Progress)
	if err = r.run(ctx); err == nil && len(p.rebuilding) > 0 {
		err = p.adopt(ctx, r)
	}
	p.Progress.Replay.Store(nil)
	if err = errors.Join(err, r.backend.closeStates()); err != nil {
		return fmt.Errorf("rebuild state: %w", err)
	}
	p.logger.Info("state has been rebuilt", "operators", names, "rows", r.RowsIn.Load(), "took", time.Since(began))
	p.rebuilding = nil
	p.Life.Set(StatusRestoring, "")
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
	err := p.replaceRecords(ctx, p.plan.ChangelogTopic(), ours, func(put putRecord) error {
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
		p.last.upstreamHashes[p.last.stableName(n)] = upstreamHash(p.plan.Graph, n)
		p.last.fingerprints.confirm(p.last.stableName(n))
		maps.Copy(p.last.fingerprints.Formats, p.last.sourceFormats(n, dsl.Legacy{}))
		if _, recorded := p.last.fingerprints.Expressions[p.last.stableName(n)]; recorded {
			p.last.fingerprints.Expressions[p.last.stableName(n)] = ownExpressions(p.plan, n)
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
