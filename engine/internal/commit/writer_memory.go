package commit

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// MemoryLog is a Writer that holds only internal topics and one open transaction.
type MemoryLog struct {
	committed, open []memoryRecord
}

type memoryRecord struct {
	client.TopicPartition
	key, value []byte
}

var _ Writer = (*MemoryLog)(nil)

func (l *MemoryLog) Append(topic string, partition int32, _ int64, key, value []byte, _ ...client.Header) error {
	l.open = append(l.open, memoryRecord{client.TopicPartition{Topic: topic, Partition: partition}, bytes.Clone(key), bytes.Clone(value)})
	return nil
}

// AppendAll implements Writer.
func (l *MemoryLog) AppendAll(topic string, messages []client.Message) (int, error) {
	for i, r := range messages {
		if err := l.Append(topic, r.Partition, r.TimestampMs, r.Key, r.Value, r.Headers...); err != nil {
			return i, err
		}
	}
	return len(messages), nil
}

func (l *MemoryLog) Commit(context.Context, client.GroupMeta, map[client.TopicPartition]client.Committed) error {
	l.committed, l.open = append(l.committed, l.open...), nil
	return nil
}

func (l *MemoryLog) Abort(context.Context) error {
	l.open = nil
	return nil
}

// Read calls do for each committed record of a topic, in order.
func (l *MemoryLog) Read(topic string, do committed.RecordFunc) error {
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

func (l *MemoryLog) Abandon(ctx context.Context) error               { return l.Abort(ctx) }
func (*MemoryLog) Partitions(context.Context, string) (int32, error) { return 1, nil }
func (*MemoryLog) Flush(context.Context) error                       { return nil }
func (*MemoryLog) Unacknowledged() int64                             { return 0 }
func (*MemoryLog) ProducerID() int64                                 { return -1 }
func (*MemoryLog) Close() error                                      { return nil }
func (*MemoryLog) EndOffset(client.TopicPartition) int64             { return 0 }
func (*MemoryLog) Init(context.Context) error                        { return nil }
func (*MemoryLog) AwaitVisible(context.Context) error                { return nil }

// DiscardLog is a Writer that discards all writes.
type DiscardLog struct{ MemoryLog }

// Append implements Writer.
func (*DiscardLog) Append(string, int32, int64, []byte, []byte, ...client.Header) error { return nil }

// AppendAll implements Writer.
func (*DiscardLog) AppendAll(_ string, messages []client.Message) (int, error) {
	return len(messages), nil
}
