package committed

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// LossyRecovery is what remains of a layout that cannot reach a cut. Each shard has the state and positions of its last
// commit. The rows that one shard had sent and another had not yet processed cannot be computed again, because the
// sender's state and its other output have moved on.
type LossyRecovery struct {
	Lost []Loss // the rows that were sent and not processed

	broken   *BrokenLayout
	pipeline string
	record   Record

	mostEmitted map[string]int64 // the highest Record.Emitted of any shard
}

// LossyRecovery merges the last commits of a broken layout's shards. The result is final only if all shards are fenced,
// since they could otherwise commit more.
func (l *Log) LossyRecovery(ctx context.Context, b *BrokenLayout) (*LossyRecovery, error) {
	of := b.Layout
	offsets, err := l.client.FetchOffsets(ctx, l.plan.Graph.Name, !l.readOnly)
	if err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	recorded, err := l.readSplitsBy(ctx, offsets)
	if err != nil {
		return nil, err
	}
	if layout.Newer(of, recorded.Layout).Epoch != of.Epoch {
		return nil, fmt.Errorf("%w: %s, and another worker has just ended them", connectors.ErrTransient, b.Cause)
	}
	var all []Record
	blind, err := l.deletedSinceLayout(ctx, of, l.plan.ShardsTopic())
	if err == nil && !blind {
		all, err = l.readShards(ctx, of, offsets)
	}
	if err != nil {
		return nil, err
	}
	s := &LossyRecovery{broken: b, pipeline: l.plan.Graph.Name, record: recorded.Epoch}
	emitted := leastEmitted(s.record.Emitted, all)
	for shard, r := range all {
		blind = blind || l.lacksRecord(of, shard, &r, offsets)
		if r.Epoch > 0 {
			s.record.overlay(&r, shard == 0)
		}
	}
	if blind {
		s.Lost = []Loss{{Node: l.plan.Sources[0].Head, Text: "the rows that were between its shards, whose number is unknown"}}
		return s, l.followGroup(ctx, &s.record, of, offsets)
	}
	s.mostEmitted = s.record.Emitted
	s.record.Emitted, s.Lost = emitted, inTransit(l.plan, all)
	if b.Cause == Abandoned {
		s.recordNothingEmitted(l.plan)
		s.leaveToRebuild(l.plan, balanceOf(all))
	} else {
		s.record.Ended = nil // rows in flight are lost
	}
	return s, nil
}

// leastEmitted returns the lowest Record.Emitted of each operator over all shards, of which some may be an epoch ahead. A
// rebuild then repeats a result rather than omits it.
func leastEmitted(before map[string]int64, all []Record) (least map[string]int64) {
	for shard, r := range all {
		own := merged(before, r.Emitted)
		if shard == 0 {
			least = own
		}
		for as, at := range least {
			if has, known := own[as]; known {
				least[as] = min(at, has)
			} else {
				delete(least, as)
			}
		}
	}
	return least
}

// balanceOf returns how many rows were sent and not processed, by hop.
func balanceOf(all []Record) (rows []int64) {
	for _, r := range all {
		if r.Lockstep != nil {
			rows = Sum(rows, r.Lockstep.Balance)
		}
	}
	return rows
}

// inTransit returns the rows that were sent and not processed, as one Loss for each hop.
func inTransit(p *plan.Plan, all []Record) (lost []Loss) {
	rows, hops := balanceOf(all), p.Hops()
	for hop, n := range rows {
		switch {
		case n == 0:
		case len(rows) != len(hops): // the records are of another version, with other hops
			lost = append(lost, Loss{p.Sources[0].Head, n, fmt.Sprintf("%d rows on their way", n)})
		case plan.Keyed(hops[hop].To) && hops[hop].To.Op.Combine.BetweenWorkers():
			lost = append(lost, Loss{hops[hop].To, n, fmt.Sprintf("%d rows or partial results on their way from %s to %s", n, hops[hop].From.Head.Name, hops[hop].To.Name)})
		default:
			lost = append(lost, Loss{hops[hop].To, n, fmt.Sprintf("%d rows on their way from %s to %s", n, hops[hop].From.Head.Name, hops[hop].To.Name)})
		}
	}
	return lost
}

// Sum adds two values of Lockstep.Balance into a new slice. a may be empty.
func Sum(a, b []int64) []int64 {
	sum := slices.Clone(b)
	for hop := range min(len(a), len(b)) {
		sum[hop] += a[hop]
	}
	return sum
}

// unseenEpochs is added to the epoch number when the shards' records are lost, because checkpoints and sinks rely on
// numbers that are never used twice. It is more epochs than shards can commit in refreshEvery, during which an idle shard
// need not commit the offsets of its sources.
const unseenEpochs = 1 << 20

// followGroup brings a record up to date from the group's offsets, when the shards' own records are lost. The offsets
// were committed with the state, so they show how far the sources have been read. The outboxes deliver again the rows
// that may not have arrived.
func (l *Log) followGroup(ctx context.Context, r *Record, of *layout.Layout, offsets map[client.TopicPartition]client.Committed) error {
	r.Offsets = merged(r.Offsets, nil)
	r.Watermarks = merged(r.Watermarks, nil)
	r.Emitted = nil
	for tp, at := range offsets {
		epoch, watermark, _ := offsetmeta.Parse(at.Metadata)
		r.Epoch = max(r.Epoch, epoch)
		if epoch <= of.Epoch || tp.Topic == l.plan.ShardsTopic() {
			continue
		}
		r.Offsets[tp.String()] = at.Offset
		if watermark != columnar.MinTime {
			r.Watermarks[tp.String()] = watermark
		}
	}
	r.Epoch += unseenEpochs
	r.Outboxes = maps.Clone(r.Outboxes)
	for as, box := range r.Outboxes {
		ends, err := l.client.ListOffsets(ctx, client.HighWatermark, logrange.Partitions(l.plan.OutboxTopic(as), len(box.Partitions))...)
		if err != nil {
			return err
		}
		box.Partitions = slices.Clone(box.Partitions)
		for tp, end := range ends {
			p := &box.Partitions[tp.Partition]
			p.End, p.Resent = end, end
		}
		r.Outboxes[as] = box
	}
	return nil
}

// Refusal returns an error if the pipeline would lose rows, unless the policy accepts that.
func (r *LossyRecovery) Refusal(policy ResumePolicy) error {
	if len(r.Lost) == 0 || policy.AcceptGap {
		return nil
	}
	return fmt.Errorf("%s, so pipeline %s has lost %s; to continue without them, run with --accept-gap; --rebuild-state all then recovers those for operators, "+
		"and only a seek back to their input those for sinks", r.broken.Cause, r.pipeline, strings.Join(textsOf(r.Lost), " and "))
}

// Write is Log.Gather for a broken layout, all of whose shards are fenced.
func (r *LossyRecovery) Write(ctx context.Context, l *Log, w Flusher, attempt uint64) (*layout.Layout, map[client.TopicPartition]client.Committed, error) {
	ended := *r.broken.Layout
	ended.LostRows = len(r.Lost) > 0
	return l.writeCut(ctx, w, ended, &r.record, attempt)
}
