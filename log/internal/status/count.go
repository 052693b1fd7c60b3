package status

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

// Count sums up the replication of the partitions that chosen accepts.
func Count(im *meta.Image, chosen func(*meta.Partition) bool) clusterapi.Replication {
	var r clusterapi.Replication
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if chosen(p) {
				count(&r, p, t.MinInSync(p))
			}
		}
	}
	return r
}

func count(r *clusterapi.Replication, p *meta.Partition, minInSync int) {
	r.Partitions++
	if p.Target != nil {
		r.Reassigning++
	}
	if p.Leader < 0 {
		r.Offline++
		return
	}
	if p.Leader != p.Replicas[0].NodeID {
		r.NotPreferred++
	}
	switch {
	case len(p.ISR) < minInSync:
		r.UnderMinISR++
	case len(p.ISR) == minInSync:
		r.AtMinISR++
	}
	short := clusterapi.Shortfall{InSync: len(p.ISR), Replicas: len(p.Replicas) - len(p.Adding)}
	if short.InSync >= short.Replicas {
		return
	}
	r.UnderReplicated++
	i, found := slices.BinarySearchFunc(r.Shortfalls, short, func(a, b clusterapi.Shortfall) int {
		return cmp.Or(a.InSync-b.InSync, a.Replicas-b.Replicas)
	})
	if !found {
		r.Shortfalls = slices.Insert(r.Shortfalls, i, short)
	}
	r.Shortfalls[i].Partitions++
}

// countByNode counts each node's leaders and replicas.
func countByNode(im *meta.Image, nodes []clusterapi.Node) {
	byID := map[int32]*clusterapi.Node{}
	for i := range nodes {
		byID[nodes[i].ID] = &nodes[i]
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			for _, r := range p.Replicas {
				n := byID[r.NodeID]
				if n == nil { // retired as dead, and not yet replaced
					continue
				}
				n.Replicas++
				if p.Leader == n.ID {
					n.Leads++
				} else if !slices.Contains(p.ISR, n.ID) {
					n.OutOfSync++
				}
			}
		}
	}
}
