package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// Producer describes a producer of a partition.
type Producer struct {
	ID    int64
	Epoch int16
	// LastSequence is its last record's sequence, or -1 if it has sent none in this epoch.
	LastSequence int32
	// LastTimestampMs is the highest timestamp of its last batch.
	LastTimestampMs int64
	// CoordinatorEpoch is the epoch in its last transaction marker, or -1.
	CoordinatorEpoch int32
	// TransactionStart is the first offset of its open transaction, or -1. The smallest of
	// these holds back the last stable offset.
	TransactionStart int64
}

// Producers returns the partition's known producers, sorted by id.
func (p *Partition) Producers() []Producer {
	known := p.log.Producers()
	producers := make([]Producer, len(known))
	for i, s := range known {
		producers[i] = Producer{ID: s.ProducerID, Epoch: s.Epoch, LastSequence: s.LastSequence,
			LastTimestampMs: s.LastTimestampMs, CoordinatorEpoch: s.CoordinatorEpoch, TransactionStart: s.TxnFirstOffset}
	}
	return producers
}

// Size returns the total size of the partition's segments in bytes.
func (v *View) Size() int64 { return v.log.Size() }

// Partitions returns the partitions that this node leads, sorted by topic and index.
func (m *Manager) Partitions() []*Partition {
	var ps []*Partition
	for _, r := range m.sorted() {
		if r.leader != nil {
			ps = append(ps, r.leader)
		}
	}
	return ps
}

// ReplicaInfo describes an open replica.
type ReplicaInfo struct {
	Topic     string
	Index     int32
	Leader    bool
	SizeBytes int64
	// Lag is how many offsets a follower was behind at the leader's last answer.
	Lag int64
	// Uploader is nil unless the replica leads a tiered partition.
	Uploader *tier.Uploader
}

// Replicas returns the node's open replicas, sorted by topic and index.
func (m *Manager) Replicas() []ReplicaInfo {
	var list []ReplicaInfo
	for _, r := range m.sorted() {
		if r.log == nil {
			continue
		}
		info := ReplicaInfo{Topic: r.topic.Name, Index: r.ref.Index, Leader: r.leader != nil, SizeBytes: r.log.Size(), Uploader: r.uploader()}
		if r.follower != nil {
			info.Lag, _ = r.follower.lag()
		}
		list = append(list, info)
	}
	return list
}

// TierFault is the error that TierFaults returns for a partition of Topic.
type TierFault struct {
	Topic string
	error
}

// Stats sums up a node's replication. Counters start at 0 with the process.
type Stats struct {
	// ISRShrinks and ISRExpands count replicas that left or joined the ISR of a partition led
	// here. FailedISRUpdates counts proposals that were refused or not answered.
	ISRShrinks, ISRExpands, FailedISRUpdates int64
	// BytesIn and BytesOut count batches from leaders and to followers.
	BytesIn, BytesOut int64
	// MaxLag is the largest ReplicaInfo.Lag.
	MaxLag int64
	// BacklogPartitions is the number of followers here that are outside the ISR, and
	// BacklogBytes an estimate of what they have yet to copy.
	BacklogPartitions int
	BacklogBytes      int64
	// OutOfService is the number of replicas that are missing or cannot be opened, and WithHoles
	// that of those with damaged batches.
	OutOfService, WithHoles int
	// HolesSinceMs is the Unix time since which repairs have failed, or 0.
	HolesSinceMs int64
}

// Stats returns the current figures. It does no I/O.
func (m *Manager) Stats() Stats {
	s := Stats{ISRShrinks: m.isrShrinks.Load(), ISRExpands: m.isrExpands.Load(), FailedISRUpdates: m.failedISRUpdates.Load()}
	s.HolesSinceMs = m.repairer.sinceMs.Load()
	if m.transport != nil {
		s.BytesIn, s.BytesOut = m.transport.Bytes()
	}
	for _, r := range m.all() {
		if r.err != nil {
			s.OutOfService++
		}
		if r.log != nil && len(r.log.Holes()) > 0 {
			s.WithHoles++
		}
		if r.follower == nil {
			continue
		}
		records, bytes := r.follower.lag()
		s.MaxLag = max(s.MaxLag, records)
		if !r.inSync(m.o.NodeID) {
			s.BacklogPartitions++
			s.BacklogBytes += bytes
		}
	}
	return s
}

func (m *Manager) sorted() []*local {
	list := m.all()
	slices.SortFunc(list, func(a, b *local) int {
		return cmp.Or(cmp.Compare(a.topic.Name, b.topic.Name), cmp.Compare(a.ref.Index, b.ref.Index))
	})
	return list
}

// MaxLag returns how long a follower may be behind and stay in the ISR.
func (m *Manager) MaxLag() time.Duration { return m.o.MaxLag }

// Dir returns the data directory.
func (m *Manager) Dir() string { return m.o.Disk.Dir() }

// Space returns the size and free space of the data volume.
func (m *Manager) Space() (storage.Space, error) { return m.o.Disk.Space() }
