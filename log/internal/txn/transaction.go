package txn

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace/millrace/log/internal/core"
)

// State is the state of a transactional ID, numbered as in the log.
//
//	Empty --add--> Ongoing --end--> PrepareCommit --markers--> CompleteCommit --add--> Ongoing
//	                  |                                             ^
//	                  +--end, timeout, fence--> PrepareAbort --markers--> CompleteAbort
type State int8

// The states. Only Kafka uses Dead and PrepareEpochFence: we delete an expired ID, and
// fence a producer by moving straight to PrepareAbort.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead
	PrepareEpochFence
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort",
	"CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

// String returns the state's name as Kafka's tools show it.
func (s State) String() string { return stateNames[s] }

// prepared reports whether the outcome is fixed and markers are being written.
func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// exhaustedEpoch is the last epoch before a producer needs a new ID. The highest epoch, 32767,
// is reserved for the marker that fences it.
const exhaustedEpoch = math.MaxInt16 - 1

// none marks an absent producer ID or epoch.
const none = -1

// TopicPartition is one partition in a transaction.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func compare(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// transaction holds a transactional ID and its current or last transaction.
//
// Writes and adds must carry exactly its producer ID and epoch. In version 2, ending a
// transaction bumps the epoch, which fences requests still in flight (KIP-890). lastEpoch
// keeps the epoch that the client knew, to recognize its retries.
type transaction struct {
	id    string
	state State

	pid, prevPid int64 // prevPid is the ID before the last rotation
	nextPid      int64 // replaces pid when this transaction ends; none if pid stays
	epoch        int16
	lastEpoch    int16

	timeoutMs  int32
	partitions []TopicPartition // sorted, without duplicates
	startMs    int64            // Unix time, -1 outside a transaction
	updateMs   int64
	version    int16 // transaction version of the last transition, 1 or 2

	unmarked []TopicPartition // while prepared: partitions that still need a marker
	attempt  int              // failed attempts to write the markers
	parked   []parkedRequest
	end      int64      // the offset after its latest record
	token    core.Token // latest append that changed the transaction
}

// has reports whether the transaction contains all the partitions.
func (t *transaction) has(partitions []TopicPartition) bool {
	for _, p := range partitions {
		if _, ok := slices.BinarySearchFunc(t.partitions, p, compare); !ok {
			return false
		}
	}
	return true
}

// add puts partitions into the transaction.
func (t *transaction) add(partitions []TopicPartition) {
	t.partitions = append(t.partitions, partitions...)
	slices.SortFunc(t.partitions, compare)
	t.partitions = slices.Compact(t.partitions)
}

// nextProducer returns the producer ID and epoch to use after the prepared transaction.
func (t *transaction) nextProducer() (pid int64, epoch int16) {
	if t.nextPid != none {
		return t.nextPid, 0
	}
	return t.pid, t.epoch
}
