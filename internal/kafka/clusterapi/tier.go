package clusterapi

import (
	"slices"
	"time"
)

// TierRequest asks for Tiered.
type TierRequest struct{}

// Tiered describes a tiered partition, as its leader sees it.
type Tiered struct {
	// LocalStart is the first offset on the leader's disk, and End the first that is not in the tier.
	LocalStart int64 `json:"local_start"`
	End        int64 `json:"end"`
	// SizeBytes is the size of the objects, and BacklogBytes that of the records from End on.
	SizeBytes    int64 `json:"size_bytes"`
	BacklogBytes int64 `json:"backlog_bytes"`
	// UploadLagMs is how long the oldest of those records has waited at most.
	UploadLagMs int64 `json:"upload_lag_ms"`
}

// ClaimRequest makes the cluster the owner of its tier. In a request that only validates, it changes nothing.
type ClaimRequest struct {
	// Adopt keeps the records that another owner has uploaded beyond the partitions' ends.
	Adopt bool `json:"adopt,omitempty"`
}

// ClaimTimeout bounds a claim, which waits for up to three minutes and lists the tier twice.
const ClaimTimeout = 30 * time.Minute

// Claim answers a ClaimRequest.
type Claim struct {
	Store string `json:"store"`
	// Marker is where and when the last marker was written, if that is known.
	Marker string `json:"marker,omitempty"`
	// WaitMs is how long the claim waits for another owner to stop.
	WaitMs int64 `json:"wait_ms"`
	// Findings lists the offsets that are missing, or beyond a partition's end. Unlisted counts those of
	// topics that the client may not describe.
	Findings []PartitionFault `json:"findings,omitempty"`
	Unlisted int              `json:"unlisted,omitempty"`
}

// TierFaults is what keeps a node from using the tier. The node stays ready.
type TierFaults struct {
	// Store is a fault of the whole store. It hides those of uploads and deletions.
	Store string `json:"store,omitempty"`
	// Partitions lists the first few faults of partitions, and Unlisted counts the others.
	Partitions []PartitionFault `json:"partitions,omitempty"`
	Unlisted   int              `json:"unlisted,omitempty"`
}

// PartitionFault is what is wrong with a partition of Topic. Text names both, and the remedy.
type PartitionFault struct {
	Topic string `json:"topic"`
	Text  string `json:"text"`
}

// Restrict only counts the faults of topics that are not visible.
func (f *TierFaults) Restrict(visible func(topic string) bool) {
	listed := len(f.Partitions)
	f.Partitions = slices.DeleteFunc(f.Partitions, func(p PartitionFault) bool { return !visible(p.Topic) })
	f.Unlisted += listed - len(f.Partitions)
}

// texts returns one sentence per problem.
func (f *TierFaults) texts() (all []string) {
	if f.Store != "" {
		all = append(all, f.Store)
	}
	for _, p := range f.Partitions {
		all = append(all, p.Text)
	}
	if f.Unlisted > 0 {
		all = append(all, partitionsHave(f.Unlisted)+" a fault in the tier that is not listed here: see the node's log messages")
	}
	return all
}
