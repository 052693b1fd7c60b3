// Package replica runs a node's replicas: leaders order appends, followers copy them, and
// both serve only committed records to readers.
//
//	manager, err := replica.Open(ctx, replica.Options{Disk: disk, Meta: m, ...})
//	p, err := manager.Partition(topicID, 0)
//	result, err := p.Append(ctx, batches, replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1})
//	r, err := p.Fetch(offset, 1<<20, replica.ReadCommitted, true)
//
// A Manager opens and deletes partitions as the metadata image changes. It leads a
// partition only after the leader epoch was bumped for this process. Package replication
// decides about the copies, package transport connects them, package storage handles the
// files, and callers handle authorization.
package replica

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage"
)

// Isolation is a reader's isolation level.
type Isolation int8

// The isolation levels, numbered as in Fetch and ListOffsets.
const (
	ReadUncommitted Isolation = 0 // up to the high watermark
	ReadCommitted   Isolation = 1 // up to the last stable offset
)

// Acks determines when an append is acknowledged, numbered as in Produce.
type Acks int16

// The acknowledgements.
const (
	AcksNone   Acks = 0  // as soon as it has its offsets
	AcksLeader Acks = 1  // when it is durable here
	AcksAll    Acks = -1 // when it is committed: the high watermark has passed it
)

// Origin identifies the source of an append, which determines the checks it gets.
type Origin int8

// The origins.
const (
	FromClient      Origin = iota // a producer: no control batches
	FromCoordinator               // state records and transaction markers
	FromImport                    // another cluster's batches, which keep their offsets
)

// AppendOptions configures one append.
type AppendOptions struct {
	Origin Origin
	Acks   Acks
	// LeaderEpoch, if not -1, must be the partition's.
	LeaderEpoch int32
	// FromZero requires an unknown producer to start at sequence 0.
	FromZero bool
	// Deferred lets several appends share a sync. The caller must call RequestCommit on the last.
	Deferred bool
	// End is the log end that FromImport expects.
	End int64
	// Header is optional; see storage.AppendOptions.
	Header *record.Header
	// Chain, if not nil, links the append to earlier ones.
	Chain *Chain
}

// Chain links appends to one partition that build on each other, like a coordinator's. Once
// one is refused, the rest fail with its error, even if the ISR or the disk has recovered
// meanwhile. The zero value is ready to use.
type Chain struct {
	broken error // guarded by the partition's gate
}

// Result holds the offsets assigned to an append.
type Result struct {
	BaseOffset, LastOffset int64
	// AppendTimeMs is the log append time, or -1 if records keep their own.
	AppendTimeMs int64
	LogStart     int64
	// Duplicate means that the batch was already appended at BaseOffset.
	Duplicate bool
}

// FetchResult is the result of Fetch.
type FetchResult struct {
	// Batches holds whole record batches; the first may start below the requested offset. The
	// caller may keep them but must not modify them, as they can be shared.
	Batches []byte
	// Unread replaces Batches if they were left in their file; see storage.Stored. It must be closed.
	Unread                              *storage.Stored
	HighWatermark, LastStable, LogStart int64
	// Aborted lists, for ReadCommitted, the aborted transactions that overlap the batches, by
	// first offset.
	Aborted []AbortedTransaction

	// Tiered means that Batches come from the tier.
	Tiered bool
	// Loading, if not nil, replaces Batches that are on their way from the tier. Fetch again when it has ended.
	Loading context.Context
	// NeedsBytes, if not 0, replaces a first batch in the tier for which the Allocator had no buffer.
	NeedsBytes int
}

// AbortedTransaction tells a read_committed consumer to skip a producer's records from
// FirstOffset to its abort marker.
type AbortedTransaction = storage.AbortedTxn
