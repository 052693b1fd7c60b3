package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/log/client"
)

// readSplits replays the splits topic up to its current end.
func (j *job) readSplits(ctx context.Context) (*splitsLog, error) {
	l := newSplitsLog()
	err := j.replay(ctx, map[client.TopicPartition]int64{splitsPartition(j.plan): 0}, func(_ client.TopicPartition, key, value []byte) error {
		return l.apply(key, value)
	})
	return l, err
}

// replay reads committed records from the given offsets, or the log start if later, until its
// position reaches the current high watermark. The last stable offset would not do: markers reach
// partitions one by one, and replay must wait for a commit that the group already shows. Nor
// would the last record, which may be a marker.
func (j *job) replay(ctx context.Context, from map[client.TopicPartition]int64, do func(tp client.TopicPartition, key, value []byte) error) error {
	all := slices.Collect(maps.Keys(from))
	until := client.HighWatermark
	if j.readOnly {
		until = client.LastStable // do not wait for the running pipeline's transaction
	}
	ends, err := j.client.ListOffsets(ctx, until, all...)
	if err != nil {
		return err
	}
	starts, err := j.client.ListOffsets(ctx, client.Earliest, all...)
	if err != nil {
		return err
	}
	f := j.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer f.Close()
	open := 0
	for tp, at := range from {
		if at = max(at, starts[tp]); at < ends[tp] {
			f.Open(tp, at)
			open++
		}
	}
	var records client.Records
	for open > 0 {
		c, got, err := f.Next(ctx)
		if err != nil {
			return err
		}
		for records.Reset(got); records.Next(); {
			if err := do(got.Partition, records.Key, records.Value); err != nil {
				return err
			}
		}
		if err := records.Err(); err != nil {
			return err
		}
		if c.Position() >= ends[got.Partition] {
			c.Close()
			open--
		}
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

// mayIgnore reports whether a survey can go on after err. A user who only plans need not have all
// of a worker's ACLs.
func (j *job) mayIgnore(err error) bool { return j.readOnly && errors.Is(err, client.ErrNotAuthorized) }

func partitionsOf(t *client.Topic) []client.TopicPartition {
	all := make([]client.TopicPartition, len(t.Partitions))
	for i := range all {
		all[i] = client.TopicPartition{Topic: t.Name, Partition: int32(i)}
	}
	return all
}

// neverWritten reports whether a topic has never had a record. That shows a new target where the last
// epoch has recorded none.
func (j *job) neverWritten(ctx context.Context, topic string) (bool, error) {
	t, err := j.client.DescribeTopic(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		return true, nil
	}
	var ends map[client.TopicPartition]int64
	if err == nil {
		ends, err = j.client.ListOffsets(ctx, client.HighWatermark, partitionsOf(t)...)
	}
	if j.mayIgnore(err) {
		return false, nil
	}
	return err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(ends)), func(end int64) bool { return end > 0 }), err
}

// startOf returns the position at which to open a split, or nil for the source's configured
// start. That applies only to new pipelines: a partition added later is read from offset 0.
func (p *Pipeline) startOf(ctx context.Context, source *dsl.Node, key splitKey) ([]byte, error) {
	at := p.last.positions[key]
	tp, isTopic := p.last.topicSplits[key]
	if at.known || at.position != nil || !isTopic || !p.last.hasRead(source) {
		return at.position, nil
	}
	starts, err := p.client.ListOffsets(ctx, client.Earliest, tp)
	if err == nil && starts[tp] > 0 {
		err = &client.OffsetOutOfRangeError{Partition: tp, LogStart: starts[tp], End: -1}
	}
	return topicPosition(0), err
}

// lookUpTimeout bounds requests that the pipeline can do without.
const lookUpTimeout = 2 * time.Second
