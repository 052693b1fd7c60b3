package shard

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/wait"
)

// lateKeys caches the keys that the topic of late rows had after the last rewind. A rewind reads rows again that the
// topic may already have.
type lateKeys struct {
	lock   wait.Lock
	rewind uint64   // see committed.Rewinds.LastMovedBack
	topic  [16]byte // the topic's ID
	keys   map[dataflow.LateKey]bool
}

// ensureLateTopic creates the topic of late rows unless it exists, and checks the rights on it. Only a pipeline that has
// been rewound reads it.
func (s *Shard) ensureLateTopic(ctx context.Context, reads bool) error {
	needs := s.Rights.needsOf([]plan.Topic{{Name: s.Plan.LateTopic(), Reads: reads, Writes: true, Own: true}})
	if err := s.Client.EnsureTopics(ctx, committed.LateSpec(s.Plan)); err != nil {
		return s.Rights.explain(ctx, needs, err)
	}
	have, err := s.Client.TopicRights(ctx, needs.TopicNames()...)
	if err != nil {
		return err
	}
	return needs.CheckTopics(have)
}

// lateOpener returns dataflow.Env.OpenLateTopic. The start has created the topic, but its rows are the user's, who may
// have deleted it since.
func (s *Shard) lateOpener() func(context.Context) (map[dataflow.LateKey]bool, error) {
	_, inMemory := s.txn.Log.(*commit.MemoryLog)
	rewind := s.Last.Rewinds.LastMovedBack()
	return func(ctx context.Context) (map[dataflow.LateKey]bool, error) {
		if inMemory {
			return nil, nil
		}
		s.writesLate.Store(true)
		if err := s.ensureLateTopic(ctx, rewind > 0); err != nil || rewind == 0 {
			return nil, err
		}
		topic, err := s.Client.DescribeTopic(ctx, s.Plan.LateTopic())
		if err != nil {
			return nil, err
		}
		return s.lateKeys.load(ctx, s.Client, topic, rewind)
	}
}

// lateTopicDeleted reports whether an execution has failed because the user has deleted the topic of late rows.
func (s *Shard) lateTopicDeleted(ctx context.Context, failure error) bool {
	if !s.writesLate.Swap(false) || !errors.Is(failure, client.ErrUnknownTopic) {
		return false
	}
	_, err := s.Client.DescribeTopic(ctx, s.Plan.LateTopic())
	return errors.Is(err, client.ErrUnknownTopic)
}

// load returns the topic's keys, and reads them unless it has done so since the rewind. The caller must not modify them.
func (l *lateKeys) load(ctx context.Context, c *client.Client, topic *client.Topic, rewind uint64) (map[dataflow.LateKey]bool, error) {
	if !l.lock.Acquire(ctx) {
		return nil, ctx.Err()
	}
	defer l.lock.Release()
	if l.rewind == rewind && l.topic == topic.ID {
		return l.keys, nil
	}
	at, keys := client.TopicPartition{Topic: topic.Name}, map[dataflow.LateKey]bool{}
	from, to, err := logrange.Bounds(ctx, c, client.LastStable, at)
	if err == nil {
		reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted}, End: logrange.MayPassEnd}
		err = reader.ReadPartition(ctx, at, from[at], to[at], func(r *client.Records) error {
			if len(r.Key) == len(dataflow.LateKey{}) {
				keys[dataflow.LateKey(r.Key)] = true
			}
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("find the rows that it had before the rewind: %w", err)
	}
	l.rewind = rewind
	l.topic = topic.ID
	l.keys = keys
	return keys, nil
}
