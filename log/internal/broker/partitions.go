package broker

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
)

// topic looks up a topic by id or by name. It finds one that was just created through
// another node.
func (c *call) topic(byID bool, id [16]byte, name string) (*meta.Topic, *kerr.Error) {
	t, unknown := findTopic(c.image(), byID, id, name)
	if unknown != nil && refreshForUnknown(c) {
		return findTopic(c.image(), byID, id, name)
	}
	return t, unknown
}

func findTopic(im *meta.Image, byID bool, id [16]byte, name string) (*meta.Topic, *kerr.Error) {
	if byID {
		if t := im.Topic(id); t != nil {
			return t, nil
		}
		return nil, kerr.UnknownTopicID
	}
	if t := im.TopicByName(name); t != nil {
		return t, nil
	}
	return nil, kerr.UnknownTopicOrPartition
}

// noEpoch stands for an unknown leader epoch.
const noEpoch = -1

// leader returns a partition that this node leads, checking the client's epoch (KIP-320).
// A client may hear of a partition or an election before this node has acted on it, so the
// node catches up before it refuses.
func (c *call) leader(t *meta.Topic, index, epoch int32) (*replica.Partition, error) {
	p, err := c.opts.Replicas.Partition(t.ID, index)
	if err == nil && epoch <= p.LeaderEpoch() {
		return p, checkEpoch(epoch, p.LeaderEpoch())
	}
	if state := c.image().Partition(t.ID, index); state == nil || epoch > state.LeaderEpoch {
		refreshForUnknown(c)
	}
	state := c.image().Partition(t.ID, index)
	switch {
	case state == nil:
		return nil, cmp.Or(err, error(kerr.UnknownTopicOrPartition))
	case epoch > state.LeaderEpoch:
		return nil, kerr.UnknownLeaderEpoch
	case state.Leader == c.opts.NodeID:
		awaitPartitions(c)
	}
	if p, err = c.opts.Replicas.Partition(t.ID, index); err != nil {
		return nil, err
	}
	return p, checkEpoch(epoch, p.LeaderEpoch())
}

// checkEpoch compares a client's leader epoch with a replica's.
func checkEpoch(client, current int32) error {
	switch {
	case client == noEpoch || client == current:
		return nil
	case client < current:
		return kerr.FencedLeaderEpoch
	}
	return kerr.UnknownLeaderEpoch
}

// leaderHints collects the leaders that a response points clients to (KIP-951).
type leaderHints []kmsg.MetadataResponseBroker

// add returns the partition's current state if the client should get it as a hint, or nil.
func (h *leaderHints) add(c *call, t *meta.Topic, index int32, code int16) *meta.Partition {
	if code == 0 || t == nil || c.opts.View.CutOff() {
		return nil
	}
	im := c.image() // t is from before the request waited
	p := im.Partition(t.ID, index)
	if !worthAHint(p, c.opts.NodeID, code) {
		return nil
	}
	if !slices.ContainsFunc(*h, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == p.Leader }) {
		leader := listBrokers(c, im, func(b *meta.Broker) bool { return b.NodeID == p.Leader })
		if len(leader) == 0 {
			return nil
		}
		*h = append(*h, leader...)
	}
	return p
}

// worthAHint reports whether code means that the client's leader is stale. Clients follow a
// hint without a pause, so it must not lead back to the same refusal.
func worthAHint(p *meta.Partition, self int32, code int16) bool {
	return p != nil && p.Leader >= 0 && (code == kerr.FencedLeaderEpoch.Code || code == kerr.NotLeaderForPartition.Code && p.Leader != self)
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
	// An in-process caller reaches nodes by id, with or without a listener.
	if c.InProcess && len(b.Listeners) > 0 {
		return server.Endpoint{Host: b.Listeners[0].Host, Port: b.Listeners[0].Port}, true
	}
	return server.Endpoint{}, c.InProcess
}
