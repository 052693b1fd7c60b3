package meta

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// AlterPartitions is a leader's request to change ISRs, each as a compare-and-set on the
// partition epoch. The response is a []error in request order.
type AlterPartitions struct {
	NodeID      int32
	BrokerEpoch int64
	Changes     []ISRChange
}

// ISRChange proposes an ISR. If granted it raises the partition epoch even if the ISR is the
// same, which is how a leader voids its earlier proposals.
type ISRChange struct {
	Topic          ID
	Index          int32
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
	// Successor, unless it is 0, is a member of ISR whose log continues the leader's. It becomes
	// the leader and the whole ISR. A controller that ignores it only lets that replica join.
	Successor int32
}

// ISRMember is a replica and the broker epoch of its fetches. A replica cannot join with an old
// epoch, because it may have lost records in the restart since (KIP-903).
type ISRMember struct {
	NodeID      int32
	BrokerEpoch int64
}

func init() { registerRequest[AlterPartitions, []error](0) }

func (req AlterPartitions) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	return reviseEach(c.image, req.Changes, func(ch ISRChange) PartitionRef { return PartitionRef{ch.Topic, ch.Index} }, req.alter)
}

func (req AlterPartitions) alter(ch ISRChange, r *revision) error {
	switch {
	case r.Leader != req.NodeID || r.LeaderEpoch != ch.LeaderEpoch:
		return Errorf(kerr.FencedLeaderEpoch, "node %d leads it in epoch %d, not node %d in %d", r.Leader, r.LeaderEpoch, req.NodeID, ch.LeaderEpoch)
	case r.Epoch != ch.PartitionEpoch:
		return Errorf(kerr.InvalidUpdateVersion, "the partition is at epoch %d, not %d", r.Epoch, ch.PartitionEpoch)
	}
	var isr []int32
	for _, m := range ch.ISR {
		switch b := r.image.Broker(m.NodeID); {
		case !r.HasReplica(m.NodeID) || slices.Contains(isr, m.NodeID):
			return Errorf(kerr.IneligibleReplica, "node %d is not a replica or is listed twice", m.NodeID)
		case slices.Contains(r.ISR, m.NodeID): // had it lost records, it would have left
		case !b.Eligible():
			return Errorf(kerr.IneligibleReplica, "node %d is fenced, draining or impaired", m.NodeID)
		case b.Epoch != m.BrokerEpoch:
			return Errorf(kerr.IneligibleReplica, "node %d has restarted since it fetched with broker epoch %d", m.NodeID, m.BrokerEpoch)
		}
		isr = append(isr, m.NodeID)
	}
	if !slices.Contains(isr, req.NodeID) {
		return Errorf(kerr.InvalidRequest, "an ISR without its leader %d", req.NodeID)
	}
	r.setISR(isr)
	if slices.Contains(isr, ch.Successor) {
		r.setISR([]int32{ch.Successor})
	}
	r.touch, r.Fresh = true, false
	return nil
}

// ReportLostReplicas reports replicas whose files are missing or damaged. Each leaves the ISR
// and the ELR unless it is their last member, which stays for a person to repair. The node
// reads the outcome from its image. The response is nil or an *Error.
type ReportLostReplicas struct {
	NodeID      int32
	BrokerEpoch int64
	Partitions  []PartitionRef
}

func init() { registerRequest[ReportLostReplicas, any](idempotent) }

func (req ReportLostReplicas) decide(c *Controller) (any, []Record, error) {
	records, err := c.reviseOwn(req.NodeID, req.BrokerEpoch, req.Partitions, func(r *revision) {
		if r.lastComplete(req.NodeID) {
			return
		}
		r.distrust(req.NodeID)
		if r.LastKnownLeader == req.NodeID {
			r.LastKnownLeader = -1
		}
		// The broker epoch is unchanged, so only a new leader epoch voids what the replica
		// has acknowledged, and any proposal to add it.
		r.restart = true
	})
	c.report.warn("node has lost replicas and must copy them again", "node", req.NodeID)
	return nil, records, err
}

// DisputeLeaders reports leaders that lack records which this follower knows to be committed.
// Each leaves the ISR and the ELR even as their last member: the partition then has no leader
// until an operator chooses a log by an unclean election. The response is nil or an *Error.
type DisputeLeaders struct {
	NodeID      int32
	BrokerEpoch int64
	Disputes    []Dispute
}

// Dispute names the leader of a partition by its epoch.
type Dispute struct {
	Partition   PartitionRef
	LeaderEpoch int32
}

func init() { registerRequest[DisputeLeaders, any](idempotent) }

func (req DisputeLeaders) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	c.report.warn("deposed leaders that lack committed records: their nodes may run on old copies of their data directories", "reported_by", req.NodeID)
	_, records, err := reviseEach(c.image, req.Disputes, func(d Dispute) PartitionRef { return d.Partition }, func(d Dispute, r *revision) error {
		if r.HasReplica(req.NodeID) && r.LeaderEpoch == d.LeaderEpoch && r.Leader != -1 {
			r.distrust(r.Leader)
			r.behind, r.Leader = []int32{r.Leader}, req.NodeID // only a favourite; see elect
		}
		return nil
	})
	return nil, records, err
}

func (req MarkOpened) decide(c *Controller) (any, []Record, error) {
	records, err := c.reviseOwn(req.NodeID, req.BrokerEpoch, req.Partitions, func(r *revision) {
		r.touch, r.Fresh = r.Fresh, false
	})
	return nil, records, err
}

// reviseOwn revises the partitions that a node reports on. It skips those that were deleted or
// have moved away meanwhile.
func (c *Controller) reviseOwn(node int32, epoch int64, refs []PartitionRef, edit func(*revision)) ([]Record, error) {
	if err := c.checkBrokerEpoch(node, epoch); err != nil {
		return nil, err
	}
	_, records, err := reviseEach(c.image, refs, func(ref PartitionRef) PartitionRef { return ref }, func(_ PartitionRef, r *revision) error {
		if r.HasReplica(node) {
			edit(r)
		}
		return nil
	})
	return records, err
}
