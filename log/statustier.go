package log

import (
	"errors"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/replica"
)

// listedTierFaults is how many partitions a node names. One cause can affect thousands.
const listedTierFaults = 5

// tierFaults returns the node's faults in the tier. It does no I/O.
func (n *Node) tierFaults() (f clusterapi.TierFaults) {
	partitions, store := n.replicas.TierFaults()
	if store != nil {
		f.Store = store.Error()
	} else {
		_, f.Store = n.replicas.TierWaiting()
	}
	for _, err := range partitions[:min(len(partitions), listedTierFaults)] {
		if p, ok := errors.AsType[replica.TierFault](err); ok {
			f.Partitions = append(f.Partitions, clusterapi.PartitionFault{Topic: p.Topic, Text: p.Error()})
		}
	}
	f.Unlisted = len(partitions) - len(f.Partitions)
	return f
}
