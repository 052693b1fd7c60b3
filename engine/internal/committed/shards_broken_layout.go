package committed

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/shuffle"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/wait"
)

// Shards can reach a cut only if the exchange topic and their records in the shards topic are intact. If the log loses
// either, the layout is ended by force instead:
//
//  1. The shard that finds the damage takes shard 0's transactional ID, and marks the layout as broken.
//  2. No shard takes over or repeats an epoch in a broken layout.
//  3. Shard 0 fences all shards, so that their last commits are final, and merges these commits; see
//     shards_lossy_recovery.go.

// BrokenLayout is the error of a take-over that cannot continue a layout of several shards.
type BrokenLayout struct {
	Layout *layout.Layout
	Cause  string
}

func (b *BrokenLayout) Error() string { return b.Cause }

// markerLag is ample time for a commit's markers to reach all of its partitions.
const markerLag = time.Second

// inspectShards returns the last records of the shards that a recovery scan concerns: all shards in a preview, and
// otherwise the log's own shard. If the layout cannot continue, it returns the cause instead. offsets holds the group's
// committed offsets.
func (l *Log) inspectShards(ctx context.Context, of *layout.Layout, offsets map[client.TopicPartition]client.Committed) (all []Record, cause string, err error) {
	if of.Broken != "" {
		return nil, of.Broken, nil
	}
	if cause, err = l.findLostTopics(ctx, of); cause != "" || err != nil {
		return nil, cause, err
	}
	if all, cause, err = l.findLostRecords(ctx, of, offsets); cause == "" || !l.readOnly {
		return all, cause, err
	}
	// A running shard may have trimmed the exchange before its record became visible.
	if err := wait.For(ctx, markerLag); err != nil {
		return nil, "", err
	}
	return l.findLostRecords(ctx, of, offsets)
}

func (l *Log) findLostTopics(ctx context.Context, of *layout.Layout) (cause string, err error) {
	for _, topic := range []string{l.plan.ShardsTopic(), l.plan.ExchangeTopic()} {
		if gone, err := l.deletedSinceLayout(ctx, of, topic); gone || err != nil {
			return fmt.Sprintf("topic %s was deleted while the shards used it", topic), err
		}
	}
	return "", nil
}

// deletedSinceLayout reports whether a topic is missing, or has another ID than when the layout began.
func (l *Log) deletedSinceLayout(ctx context.Context, of *layout.Layout, topic string) (bool, error) {
	t, err := l.client.DescribeTopic(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	was, unknown := of.TopicIDs[topic], hex.EncodeToString(make([]byte, len(t.ID)))
	now := hex.EncodeToString(t.ID[:])
	return now != was && now != unknown && was != unknown, nil
}

// findLostRecords is the part of inspectShards that looks for lost records in the shards topic and the exchange topic. It
// reads the exchange's log start offsets before the shards' records, so that a shard's progress never looks like a loss.
func (l *Log) findLostRecords(ctx context.Context, of *layout.Layout, offsets map[client.TopicPartition]client.Committed) (all []Record, cause string, err error) {
	first, exchange := 0, logrange.Partitions(l.plan.ExchangeTopic(), 2*of.Shards)
	if !l.readOnly {
		first, exchange = l.shard, exchange[2*l.shard:][:2]
	}
	starts, err := l.client.ListOffsets(ctx, client.Earliest, exchange...)
	if err != nil {
		return nil, "", err
	}
	all = make([]Record, 1)
	if l.readOnly {
		all, err = l.readShards(ctx, of, offsets)
	} else {
		all[0], err = l.readShard(ctx, of, l.shard, offsets)
	}
	if err != nil {
		return nil, "", err
	}
	ends, err := l.endsReaching(ctx, exchange, func(i int) int64 { return readUntil(of, first+i/2, &all[i/2])[i%2] })
	if err != nil {
		return nil, "", err
	}
	for i, r := range all {
		if l.lacksRecord(of, first+i, &r, offsets) {
			return nil, fmt.Sprintf("topic %s has lost the last record of shard %d", l.plan.ShardsTopic(), first+i), nil
		}
		for parity, next := range readUntil(of, first+i, &r) {
			if tp := exchange[2*i+parity]; next < starts[tp] || next > ends[tp] {
				return nil, fmt.Sprintf("topic %s has lost records that shard %d has not read", tp.Topic, first+i), nil
			}
		}
	}
	return all, "", nil
}

// readUntil returns how far a shard with this record has read the exchange.
func readUntil(of *layout.Layout, shard int, r *Record) shuffle.Offsets {
	if r.Lockstep == nil {
		return shuffle.Offsets(of.Exchange[2*shard:])
	}
	return r.Lockstep.Offsets
}

// lacksRecord reports whether the group's offsets show that a shard has committed a later epoch than its record r.
func (l *Log) lacksRecord(of *layout.Layout, shard int, r *Record, offsets map[client.TopicPartition]client.Committed) bool {
	return l.committedEpoch(offsets[shardPartition(l.plan, shard)]) > max(r.Epoch, of.Epoch)
}

// Intact reports whether a layout is still current and undamaged, so that a shard can repeat an epoch that has failed.
// The shard must have ended that epoch's transaction.
func (l *Log) Intact(ctx context.Context, of *layout.Layout) (bool, error) {
	if _, cause, err := l.inspectShards(ctx, of, nil); cause != "" || err != nil {
		return false, err
	}
	now, err := l.Preview().readSplits(ctx)
	return err == nil && layout.Newer(of, now.Layout) == of, err
}

// MarkBroken writes to the splits topic that a layout is broken, unless the layout has ended meanwhile. w must have just
// fenced shard 0.
func (l *Log) MarkBroken(ctx context.Context, w Writer, b *BrokenLayout) error {
	now, err := l.readSplits(ctx)
	if err != nil || layout.Newer(b.Layout, now.Layout) != b.Layout {
		return err
	}
	broken := *b.Layout
	broken.Broken = b.Cause
	return writeTo(w, splitsPartition(l.plan), LayoutKey, broken)
}
