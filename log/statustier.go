package log

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

const (
	// listedTierFaults is how many partitions a node names. One cause can affect thousands.
	listedTierFaults = 5
	growthInterval   = 10 * time.Second
	// fullSoon is the time left that deserves a warning while the store itself passes its checks.
	fullSoon = 24 * time.Hour
)

// watchGrowth measures how fast the disk fills while the tier has a fault, until ctx ends.
func (n *Node) watchGrowth(ctx context.Context) {
	for wait.For(ctx, growthInterval) == nil {
		partitions, store := n.replicas.TierFaults()
		n.growth.Observe(time.Now(), n.disk.Health().UsedBytes, store == nil && len(partitions) == 0)
	}
}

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
	disk := n.disk.Health()
	left := n.growth.TimeLeft(time.Now(), disk.UsedBytes, disk.TotalBytes)
	if store != nil && hasTieredTopic(n.meta.Image()) || len(partitions) > 0 && left < fullSoon {
		f.DiskFullInMs = left.Milliseconds()
	}
	return f
}

func hasTieredTopic(im *meta.Image) bool {
	for t := range im.Topics() {
		if t.Tiered() {
			return true
		}
	}
	return false
}
