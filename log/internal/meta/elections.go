package meta

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ElectLeaders hands partitions to their preferred leaders (KIP-460). The response is a
// []error in request order.
type ElectLeaders struct {
	// Unclean instead gives partitions without a leader to a replica that is up. Committed
	// records that it lacks are lost.
	Unclean    bool
	Partitions []PartitionRef
	// LogEnds makes an unclean election take the best log, as KIP-966's unclean recovery does.
	// Among equals, or if LogEnds is nil, the last leader is preferred.
	LogEnds map[PartitionRef][]LogEnd
}

// LogEnd tells how far a replica's log reaches.
type LogEnd struct {
	NodeID    int32
	LastEpoch int32 // the leader epoch of its last record; -1 if it has none
	Offset    int64 // -1 if the log cannot be opened
}

func (e LogEnd) compare(other LogEnd) int {
	return cmp.Or(cmp.Compare(e.LastEpoch, other.LastEpoch), cmp.Compare(e.Offset, other.Offset))
}

func init() { registerRequest[ElectLeaders, []error](0) }

func (req ElectLeaders) decide(c *Controller) (any, []Record, error) {
	c.report.info("leaders elected on request")
	return reviseEach(c.image, req.Partitions, func(ref PartitionRef) PartitionRef { return ref }, req.elect)
}

func (req ElectLeaders) elect(ref PartitionRef, r *revision) error {
	preferred := r.wanted()[0]
	switch {
	case r.Leader == preferred, req.Unclean && r.Leader != -1:
		return Errorf(kerr.ElectionNotNeeded, "node %d leads the partition already", r.Leader)
	case req.Unclean && r.fittest(r.Nodes(), -1) == -1:
		return Errorf(kerr.EligibleLeadersNotAvailable, "all replicas are down: start one of the nodes %v", r.Nodes())
	case req.Unclean && req.LogEnds != nil:
		return r.favourBestLogs(req.LogEnds[ref])
	case req.Unclean:
		r.unclean = true
	case r.fittest(r.ISR, preferred) != preferred:
		return Errorf(kerr.PreferredLeaderNotAvailable, "node %d is not in sync, or is giving up its partitions", preferred)
	default:
		r.Leader = preferred
	}
	return nil
}

// favourBestLogs allows an unclean election among the live replicas with the best log. The loss
// is final, so it does not pass over one whose log is unknown.
func (r *revision) favourBestLogs(ends []LogEnd) error {
	var live []LogEnd
	deleted := int64(-1) // an empty log has no epoch, yet is ahead of those that end before it
	for _, node := range filter(r.Nodes(), func(n int32) bool { return r.image.Broker(n).up() }) {
		i := slices.IndexFunc(ends, func(e LogEnd) bool { return e.NodeID == node })
		if i < 0 {
			return Errorf(kerr.EligibleLeadersNotAvailable, "node %d may have the most records but has not answered: try again, or stop that node", node)
		}
		live = append(live, ends[i])
		if ends[i].LastEpoch < 0 {
			deleted = max(deleted, ends[i].Offset)
		}
	}
	best := slices.MaxFunc(slices.DeleteFunc(slices.Clone(live), func(e LogEnd) bool { return e.Offset < deleted }), LogEnd.compare)
	for _, e := range live {
		if e.compare(best) != 0 {
			r.behind = append(r.behind, e.NodeID)
		}
	}
	r.unclean = true
	return nil
}

// leaderReturnPatience, times Timing.LeaderReturn, is how long a replica that does not catch up
// keeps its node from leading the others: five minutes, Kafka's interval for the same check.
const leaderReturnPatience = 60

// returnLeaders hands partitions back to their preferred leaders. A node gets them once all its
// replicas are in sync: until then it is busy copying, and clients would switch many times.
func (c *Controller) returnLeaders() ([]Record, error) {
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
