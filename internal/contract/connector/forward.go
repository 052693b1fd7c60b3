package connector

import "github.com/millrace/millrace/internal/kafka/record"

// This file defines how the records of a topic reach a sink with `forward`.
//
// Only operators that leave rows in their places lie between such a sink and its sources, so row i of every batch on the
// way is still record i of the read. The records therefore stay with the reader, and the engine shows them to the sink.
// A sink with a format encodes the row as the value. Before any other sink, operators only select rows.
//
// A tombstone is a row of nulls outside the batch's selection, which operators and other sinks ignore. The engine
// takes it to the sinks that forward, and asks each operator.TombstoneSelector on the way.

// ForwardedTopics is the service that the engine offers to a sink that forwards, and to its sources.
type ForwardedTopics struct {
	Sources []string // whose records it forwards
	Named   []string // all that the pipeline's file names
}

// ForwardedRecord is a record without its position. A nil key, value or header value is null.
type ForwardedRecord struct {
	TimestampMs int64
	Key, Value  []byte
	Headers     []record.KV
}

// ForwardedRecords are those of one read. They are valid until the next.
type ForwardedRecords struct {
	Partition  int32
	Partitions int32             // of its topic; 0 if unknown
	ByRow      []ForwardedRecord // without their sinkwatermark.Header
	Tombstones []int32           // the rows that the batch does not select
}

// ForwardingReader is a connectors.Reader or a Redecoder of a topic.
type ForwardingReader interface {
	// Records returns those of the last result, or nil if no sink forwards them.
	Records() *ForwardedRecords
}

// ForwardingSink is a connectors.LogSink that forwards.
type ForwardingSink interface {
	// Forward gives the rows of the next Write their records.
	Forward(*ForwardedRecords)
}
