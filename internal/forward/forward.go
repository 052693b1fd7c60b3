// Package forward is how the records of a topic reach a sink with `forward` unchanged.
//
// Only operators that select rows in place lie between such a sink and its sources, so row i of every batch on the
// way is still record i of the read. The records therefore stay with the reader, and the engine shows them to the sink.
//
// A tombstone is a row of nulls outside the batch's selection, which operators and other sinks ignore. The engine
// takes it to the sinks that forward, and asks each Selector on the way.
package forward

import (
	"slices"

	"github.com/millrace/millrace/log/record"
	"github.com/millrace/millrace/operators/columnar"
)

// Topics is the service that the engine offers to a sink that forwards, and to its sources.
type Topics struct {
	Sources []string // whose records it forwards
	Named   []string // all that the pipeline's file names
}

// Record is a record without its position. A nil key, value or header value is null.
type Record struct {
	TimestampMs int64
	Key, Value  []byte
	Headers     []record.KV
}

// Records are those of one read. They are valid until the next.
type Records struct {
	Partition  int32
	ByRow      []Record
	Tombstones []int32 // the rows that the batch does not select
	// Tagged is set once the partition has had a sinkwatermark.Header, which ByRow leaves out.
	Tagged bool
}

// Reader is a connectors.Reader or a redecode.Decoder of a topic.
type Reader interface {
	// Records returns those of the last result, or nil if no sink forwards them.
	Records() *Records
	// SawKey reports whether any record so far has had a key.
	SawKey() bool
}

// Sink is a connectors.LogSink that forwards.
type Sink interface {
	// Forward gives the rows of the next Write their records.
	Forward(*Records)
}

// Selector is an operator that chooses the ports of tombstones. Behind any other they take every port.
type Selector interface {
	// SelectTombstones emits each row of b to every port that an earlier record of its key may have taken.
	SelectTombstones(b *columnar.Batch, emit func(port string, b *columnar.Batch) error) error
}

// Lacks reports whether one of the columns is null in a tombstone's row. An expression that reads them then says
// nothing about the earlier records of its key.
func Lacks(b *columnar.Batch, row int32, columns []string) bool {
	return slices.ContainsFunc(columns, func(name string) bool { return b.Cols[b.Schema.Index(name)].IsNull(int(row)) })
}
