package replica

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/log/internal/storage"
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
func (p *Partition) Size() int64 { return p.log.Size() }

// Partitions returns the partitions that this node leads, sorted by topic and index.
func (m *Manager) Partitions() []*Partition {
	ps := m.all()
	slices.SortFunc(ps, func(a, b *Partition) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.index, b.index))
	})
	return ps
}

// Dir returns the data directory.
func (m *Manager) Dir() string { return m.o.Disk.Dir() }

// Space returns the size and free space of the data volume.
func (m *Manager) Space() (storage.Space, error) { return m.o.Disk.Space() }
