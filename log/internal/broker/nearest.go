package broker

import "github.com/millrace/millrace/log/internal/replica"

// Reads from the nearest replica (KIP-392). A consumer that names its rack asks the leader,
// which points it to an in-sync follower there. A follower that has left the ISR answers
// NOT_LEADER_OR_FOLLOWER, and the consumer returns to the leader.

// nearestReplica returns the follower that should serve a consumer in rack, or -1 for the leader.
func nearestReplica(c *call, p *replica.Partition, rack string, offset int64) int32 {
	if rack == "" || c.opts.View.CutOff() {
		return -1
	}
	im := c.image()
	state := im.Partition(p.TopicID(), p.Index())
	if self := im.Broker(c.opts.NodeID); state == nil || self == nil || self.Rack == rack || offset < p.LogStart() || im.Topic(state.Topic).Internal {
		return -1
	}
	for _, r := range state.Replicas { // their order differs by partition, which spreads the load
		b := im.Broker(r.NodeID)
		if !b.Eligible() || b.Rack != rack || !p.Readable(r.NodeID, offset) {
			continue
		}
		if _, ok := c.endpoint(b); ok {
			return r.NodeID
		}
	}
	return -1
}

// openFollower serves a partition from this node's follower and reports whether it can.
func (f *fetchState) openFollower(part *fetchPart, epoch int32) bool {
	if f.req.Rack == "" || f.c.inDoubt(part.topic, part.req.Partition) {
		return false
	}
	v, err := f.c.opts.Replicas.Follower(part.topic.ID, part.req.Partition)
	if err != nil || checkEpoch(epoch, v.LeaderEpoch()) != nil {
		return false
	}
	if last := part.req.LastFetchedEpoch; f.req.Version >= 12 && last >= 0 && v.Diverged(last, part.next) {
		return false // only the leader can tell that the consumer has diverged
	}
	part.source, part.follower = v, true
	return true
}
