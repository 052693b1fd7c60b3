package connectors

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// LogOrigin is the SourcePlan.Origin of a source that reads a topic of the pipeline's own log.
// Package topic implements it. The engine creates the topic, checks its ACLs, and commits the
// source's positions as offsets of the pipeline's consumer group. In return:
//
//   - Split.Partition is the partition and Split.Incarnation the topic ID, if topics have IDs;
//   - a position is the next offset, as 8 big-endian bytes.
//
// Only package topic reads several topics in one source. Its Topic is then the names and patterns, with commas between
// them. Split.ID is "topic/partition" as always, and Split.Partition is a number that is unique within the source.
type LogOrigin interface {
	Topic() string
}

// LogTopic returns the Topic of a source with a LogOrigin, and "" for any other source.
func LogTopic(p *SourcePlan) string {
	if o, ok := p.Origin.(LogOrigin); ok {
		return o.Topic()
	}
	return ""
}

// LogSink turns rows into records of the epoch's transaction.
type LogSink interface {
	// Write encodes the batch's rows and appends them to out. Rows that cannot be
	// encoded are reported through rowError and left out.
	Write(b *columnar.Batch, out LogWriter, rowError func(row int32, err error)) error
	Close() error
}

// LogOpener is a LogSink that must reach another system, such as a schema registry, before it writes.
type LogOpener interface {
	// Open precedes the first Write. After ErrTransient the engine tries again with a new sink.
	Open(ctx context.Context) error
}

// LogWriter is the epoch's open transaction.
type LogWriter interface {
	// Partitions returns a topic's partition count, creating the topic if necessary.
	Partitions(topic string) (int32, error)
	// Append adds one record, copying key and value; a nil key means no key. ErrRecordRefused
	// affects only this record. After any other error, all further appends fail.
	Append(topic string, partition int32, timestampMs int64, key, value []byte) error
}

// HeaderWriter is a LogWriter that also writes headers. The engine's writer implements it.
type HeaderWriter interface {
	// AppendWithHeaders is like LogWriter.Append, with headers. It copies them.
	AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error
}

// BatchWriter is a LogWriter that takes many records at once, which is faster.
type BatchWriter interface {
	// AppendAll appends records in order, and returns how many it has appended. An error is what Append returns for the next one.
	AppendAll(topic string, messages []client.Message) (int, error)
}
