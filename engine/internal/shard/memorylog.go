package shard

import (
	"bytes"
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/client"
)

// UseMemoryLog gives a shard a log in memory, and an exchange that never makes a sender wait.
func (s *Shard) UseMemoryLog() {
	s.txn.log, s.tenure, s.Owned, s.ExchangeBytes = &memoryLog{}, membership.NewTenure(&client.Generation{}), true, exchange.Unbounded
	s.State.Stores = nil // a crash loses them
}

// Crash makes a shard with a log in memory lose all else, and recover from that log.
func (s *Shard) Crash(ctx context.Context) error {
	log, recorded := s.txn.log.(*memoryLog), committed.NewRecorded()
	if err := errors.Join(log.abort(ctx), s.State.Close(), log.replay(s.Plan.SplitsTopic(), recorded.Apply)); err != nil {
		return err
	}
	s.State.FS = vfs.Memory()
	if err := s.LoadEpoch(recorded); err != nil {
		return err
	}
	s.Last.Number.Store(recorded.Epoch.Epoch)
	s.txn.reset()
	s.open.unannounced = false
	restore, err := s.State.LoadCheckpoints()
	if err == nil {
		err = log.replay(s.Plan.ChangelogTopic(), restore)
	}
	if err != nil {
		return err
	}
	return s.recoverSinks(ctx)
}

// memoryLog holds only internal topics and one open transaction.
type memoryLog struct {
	committed, open []memoryRecord
}

type memoryRecord struct {
	client.TopicPartition
	key, value []byte
}

var _ writer = (*memoryLog)(nil)

func (l *memoryLog) Append(topic string, partition int32, _ int64, key, value []byte, _ ...client.Header) error {
	l.open = append(l.open, memoryRecord{client.TopicPartition{Topic: topic, Partition: partition}, bytes.Clone(key), bytes.Clone(value)})
	return nil
}

func (l *memoryLog) commit(context.Context, client.GroupMeta, map[client.TopicPartition]client.Committed) error {
	l.committed, l.open = append(l.committed, l.open...), nil
	return nil
}

func (l *memoryLog) abort(context.Context) error {
	l.open = nil
	return nil
}

// replay calls do for each committed record of a topic, in order.
func (l *memoryLog) replay(topic string, do committed.RecordFunc) error {
	for _, r := range l.committed {
		if r.Topic != topic {
			continue
		}
		if err := do(r.Partition, r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

func (*memoryLog) Partitions(context.Context, string) (int32, error) { return 1, nil }
func (*memoryLog) Flush(context.Context) error                       { return nil }
func (*memoryLog) Unacknowledged() int64                             { return 0 }
func (*memoryLog) Close() error                                      { return nil }
func (*memoryLog) EndOffset(client.TopicPartition) int64             { return 0 }
func (*memoryLog) init(context.Context) error                        { return nil }
func (*memoryLog) awaitVisible(context.Context) error                { return nil }

// replayLog is the log of a replay, which discards all writes.
type replayLog struct{ memoryLog }

// Append implements writer.
func (*replayLog) Append(string, int32, int64, []byte, []byte, ...client.Header) error { return nil }
