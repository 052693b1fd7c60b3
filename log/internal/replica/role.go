package replica

import (
	"slices"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
)

// LeaderState returns what the leader of partition p of topic t needs from an image.
func LeaderState(im *meta.Image, t *meta.Topic, p *meta.Partition) replication.State {
	s := replication.State{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.Epoch, UncleanEpoch: p.UncleanEpoch, ISR: p.ISR, MinInSync: t.MinInSync(p)}
	for _, assigned := range p.Replicas {
		r := replication.Replica{Member: replication.Member{Node: assigned.NodeID}, Fenced: true}
		if b := im.Broker(r.Node); b != nil {
			r.BrokerEpoch = b.Epoch
			r.Fenced = b.Fenced
			r.Eligible = b.Eligible()
		}
		s.Replicas = append(s.Replicas, r)
	}
	return s
}

// ISRChange returns a leader's proposal as the controller takes it.
func ISRChange(ref meta.PartitionRef, p replication.Proposal) meta.ISRChange {
	c := meta.ISRChange{Topic: ref.Topic, Index: ref.Index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Successor: p.Successor}
	for _, m := range p.ISR {
		c.ISR = append(c.ISR, meta.ISRMember{NodeID: m.Node, BrokerEpoch: m.BrokerEpoch})
	}
	return c
}

// Fate is what happens to a partition's directory.
type Fate uint8

// The fates.
const (
	Keep Fate = iota
	Delete
	Quarantine
)

// FateOf decides about a directory on the node that is registered as self. lost means that
// its files are damaged or missing, and that im includes the report of that.
func FateOf(im *meta.Image, self *meta.Broker, ref meta.PartitionRef, lost bool) Fate {
	if b := im.Broker(self.NodeID); b == nil || b.Epoch != self.Epoch {
		return Keep // an image from before this start may not know the directory yet
	}
	switch p := im.Partition(ref.Topic, ref.Index); {
	case im.Removed(ref.Topic):
		return Delete
	case p == nil:
		return Quarantine
	case p.Leader < 0 || p.Complete(self.NodeID):
		return Keep // it may be the best copy that is left
	case lost:
		return Quarantine
	case !p.HasReplica(self.NodeID):
		return Delete
	}
	return Keep
}

// missingFrom returns the nodes of a that are not in b.
func missingFrom(a, b []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(a), func(n int32) bool { return slices.Contains(b, n) })
}

// replicatedLog implements replication.Log.
type replicatedLog struct{ *storage.Log }

func (l replicatedLog) EpochBefore(offset int64) int32 { return l.Replica().EpochBefore(offset) }

func (l replicatedLog) Horizon() replication.Horizon {
	return replication.Horizon(l.Replica().Horizon())
}
