package coord

import "errors"

// ErrNoPartition means that a Marker's partition was deleted. It counts as written.
var ErrNoPartition = errors.New("partition no longer exists")

// ErrMarkerFenced means that the producer already has a higher epoch in the partition, so
// the marker's transaction has ended.
var ErrMarkerFenced = errors.New("marker of an older producer epoch")

// Marker ends a transaction in one partition.
type Marker struct {
	Topic         string
	Partition     int32
	ProducerID    int64
	ProducerEpoch int16
	// CoordinatorEpoch is the leader epoch of the coordinator's partition. A partition
	// rejects a marker of an older coordinator.
	CoordinatorEpoch int32
	Commit           bool
	// Version is the transaction version, 1 or 2 (KIP-890). In version 2 a marker has a
	// higher epoch than the data before it.
	Version int16
}
