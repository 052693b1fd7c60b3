package connectors

import (
	"cmp"

	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// LogOrigin is the SourcePlan.Origin of a source that reads a topic of the pipeline's own log.
// Package topic implements it. The engine creates the topic, checks its ACLs, and commits the
// source's positions as offsets of the pipeline's consumer group. In return:
//
//   - Split.Partition is the partition and Split.Incarnation the topic ID, if topics have IDs;
//   - a position is the next offset, as 8 big-endian bytes.
type LogOrigin interface {
	Topic() string
}

// LogTopic returns the topic of a source with a LogOrigin, and "" for any other source.
func LogTopic(p *SourcePlan) string {
	if o, ok := p.Origin.(LogOrigin); ok {
		return o.Topic()
	}
	return p.Topic
}

// LogTopicID returns the topic ID in a split of a source with a LogOrigin.
func LogTopicID(s Split) [16]byte { return cmp.Or(s.Incarnation, s.TopicID) }

// LogSink turns rows into records of the epoch's transaction.
type LogSink interface {
	// Write encodes the batch's rows and appends them to out. Rows that cannot be
	// encoded are reported through rowError and left out.
	Write(b *columnar.Batch, out LogWriter, rowError func(row int32, err error)) error
	Close() error
}

// LogWriter is the epoch's open transaction.
type LogWriter interface {
	// Partitions is the number of partitions of a topic (created if need be).
	Partitions(topic string) (int32, error)
	// Append adds one record. key and value are copied. timestampMs is the record's
	// timestamp. key nil means no key. ErrRecordRefused is about this record alone;
	// after another error nothing more can be appended.
	Append(topic string, partition int32, timestampMs int64, key, value []byte) error
}

// HeaderWriter is a LogWriter that writes headers, too. The engine's is one.
type HeaderWriter interface {
	// AppendWithHeaders is LogWriter.Append of a record with headers, which are copied.
	AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error
}
