package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
)

// topic looks up a topic by id or by name.
func (c *call) topic(byID bool, id [16]byte, name string) (*meta.Topic, *kerr.Error) {
	if byID {
		if t := c.image().Topic(id); t != nil {
			return t, nil
		}
		return nil, kerr.UnknownTopicID
	}
	if t := c.image().TopicByName(name); t != nil {
		return t, nil
	}
	return nil, kerr.UnknownTopicOrPartition
}

// noEpoch stands for an unknown leader epoch.
const noEpoch = -1

// leader returns a partition that this node leads, checking the client's epoch (KIP-320).
func (c *call) leader(t *meta.Topic, index, epoch int32) (*replica.Partition, error) {
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	p, err := c.opts.Replicas.Partition(t.ID, index)
	switch {
	case err != nil:
		return nil, err
	case epoch == noEpoch || epoch == p.LeaderEpoch():
		return p, nil
	case epoch < p.LeaderEpoch():
		return nil, kerr.FencedLeaderEpoch
	}
	return nil, kerr.UnknownLeaderEpoch
}

// leaderHint returns the current leader if code means that the client's is stale (KIP-951).
func leaderHint(t *meta.Topic, index int32, code int16) (leader, epoch int32, ok bool) {
	wrong := code == kerr.NotLeaderForPartition.Code || code == kerr.FencedLeaderEpoch.Code
	if !wrong || t == nil || int(index) >= len(t.Partitions) {
		return 0, 0, false
	}
	p := t.Partitions[index]
	return p.Leader, p.LeaderEpoch, p.Leader >= 0
}

// epochAt returns the leader epoch of an offset: the smallest epoch that ends above it.
func epochAt(p *replica.Partition, offset int64) int32 {
	low, high := int32(0), p.LeaderEpoch()
	for low < high {
		middle := low + (high-low)/2
		if _, end := p.OffsetForEpoch(middle); end > offset {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return high
}

// endpoint returns a node's address on the caller's listener. For this node it defaults to
// the address that the caller connected to, which avoids the classic unreachable broker.
func (c *call) endpoint(b *meta.Broker) (server.Endpoint, bool) {
	if b.NodeID == c.opts.NodeID {
		return c.Caller.Advertised, true
	}
	for _, l := range b.Listeners {
		if l.Name == c.Caller.Listener {
			return server.Endpoint{Host: l.Host, Port: l.Port}, true
		}
	}
	return server.Endpoint{}, false
}

// controller returns the node for admin requests: this one, since every node forwards them.
func (c *call) controller() int32 { return c.opts.NodeID }
