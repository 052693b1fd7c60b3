package engine

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/log/client"
)

// memoryLog is a Trial's in-memory log. It holds only internal topics and one open transaction.
type memoryLog struct {
	committed, open []memoryRecord
}

type memoryRecord struct {
	client.TopicPartition
	ms         int64 // its timestamp
	key, value []byte
	headers    []client.Header
}

var _ writer = (*memoryLog)(nil)

func (l *memoryLog) Append(topic string, partition int32, ms int64, key, value []byte, headers ...client.Header) error {
	r := memoryRecord{client.TopicPartition{Topic: topic, Partition: partition}, ms, bytes.Clone(key), bytes.Clone(value), nil}
	for _, h := range headers {
		r.headers = append(r.headers, client.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	l.open = append(l.open, r)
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
func (l *memoryLog) replay(topic string, do func(memoryRecord) error) error {
	for _, r := range l.committed {
		if r.Topic != topic {
			continue
		}
		if err := do(r); err != nil {
			return err
		}
	}
	return nil
}

func (*memoryLog) Partitions(context.Context, string) (int32, error) { return 1, nil }
func (*memoryLog) Flush(context.Context) error                       { return nil }
func (*memoryLog) Unacknowledged() int64                             { return 0 }
func (*memoryLog) Close() error                                      { return nil }
func (*memoryLog) end(client.TopicPartition) int64                   { return 0 }
func (*memoryLog) init(context.Context) error                        { return nil }
func (*memoryLog) awaitVisible(context.Context) error                { return nil }

// replayLog is the log of a replay, which discards all writes.
type replayLog struct{ memoryLog }

// Append implements writer.
func (*replayLog) Append(string, int32, int64, []byte, []byte, ...client.Header) error { return nil }
