package meta

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ElectLeaders hands partitions to their preferred leaders (KIP-460). The response is a
// []error in request order.
type ElectLeaders struct {
	// Unclean instead gives partitions without a leader to any replica that is up, if possible
	// the last leader. Committed records that it lacks are lost.
	Unclean    bool
	Partitions []PartitionRef
}

func init() { registerRequest[ElectLeaders, []error](0) }

func (req ElectLeaders) decide(c *Controller) (any, []Record, error) {
	c.report.info("leaders elected on request")
	return reviseEach(c.image, req.Partitions, func(ref PartitionRef) PartitionRef { return ref }, req.elect)
}

func (req ElectLeaders) elect(_ PartitionRef, r *revision) error {
	preferred := r.wanted()[0]
	switch {
	case r.Leader == preferred, req.Unclean && r.Leader != -1:
		return Errorf(kerr.ElectionNotNeeded, "node %d leads the partition already", r.Leader)
	case req.Unclean && r.fittest(r.Nodes(), -1) == -1:
		return Errorf(kerr.EligibleLeadersNotAvailable, "all replicas are down: start one of the nodes %v", r.Nodes())
	case req.Unclean:
		r.unclean = true
	case r.fittest(r.ISR, preferred) != preferred:
		return Errorf(kerr.PreferredLeaderNotAvailable, "node %d is not in sync, or is giving up its partitions", preferred)
	default:
		r.Leader = preferred
	}
	return nil
}

// leaderReturnPatience, times Timing.LeaderReturn, is how long a replica that does not catch up
// keeps its node from leading the others: five minutes, Kafka's interval for the same check.
const leaderReturnPatience = 60

// returnLeaders hands partitions back to their preferred leaders. A node gets them once all its
// replicas are in sync: until then it is busy copying, and clients would switch many times.
func returnLeaders(c *Controller) ([]Record, error) {
	var displaced []*Partition
	behind := map[int32]bool{}
	for _, p := range partitionsOf(c.image) {
		if p.Leader == -1 || p.Target != nil {
			continue
		}
		for i, replica := range p.Replicas {
			if !slices.Contains(p.ISR, replica.NodeID) {
				behind[replica.NodeID] = true
			} else if i == 0 && p.Leader != replica.NodeID {
				displaced = append(displaced, p)
			}
		}
	}
	var records []Record
	for _, p := range displaced {
		node, wait := p.Replicas[0].NodeID, c.opts.Timing.LeaderReturn
		if behind[node] {
			wait *= leaderReturnPatience
		}
		if due := c.sessions.of(node).changed + wait; due > c.sessions.clock {
			c.reviewAt = min(c.reviewAt, due)
		} else if c.image.Broker(node).fitness() == fit && !c.sessions.overdue(node) {
			records = appendChange(records, revise(c.image, c.image.Topic(p.Topic), p, func(r *revision) { r.Leader = node }))
		}
	}
	c.report.info("partitions returned to their preferred leaders")
	return records, nil
}
