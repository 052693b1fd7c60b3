package broker

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
)

// roster holds the brokers that a caller can use, by node id: those that are not fenced and
// have the caller's listener.
type roster []kmsg.MetadataResponseBroker

// rosterOf never returns an empty roster, from which some clients do not recover. This node
// at least answers.
func rosterOf(c *call, im *meta.Image) roster {
	r := listBrokers(c, im, func(b *meta.Broker) bool { return !b.Fenced })
	if len(r) == 0 {
		return listBrokers(c, im, func(b *meta.Broker) bool { return b.NodeID == c.opts.NodeID })
	}
	return r
}

func listBrokers(c *call, im *meta.Image, include func(*meta.Broker) bool) []kmsg.MetadataResponseBroker {
	brokers := []kmsg.MetadataResponseBroker{}
	for b := range im.Brokers() {
		if e, ok := c.endpoint(b); ok && include(b) {
			mb := kmsg.NewMetadataResponseBroker()
			mb.NodeID = b.NodeID
			mb.Host = e.Host
			mb.Port = e.Port
			mb.Rack = rackOf(b)
			brokers = append(brokers, mb)
		}
	}
	return brokers
}

func rackOf(b *meta.Broker) *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

func (r roster) has(node int32) bool {
	_, ok := slices.BinarySearchFunc(r, node, func(b kmsg.MetadataResponseBroker, id int32) int { return cmp.Compare(b.NodeID, id) })
	return ok
}

// controller returns the node for admin requests. Every node forwards them, so it is this
// one unless that is fenced.
func (r roster) controller(self int32) int32 {
	if len(r) == 0 || r.has(self) {
		return self
	}
	return r[0].NodeID
}

// leader returns a partition's leader, or -1 and LEADER_NOT_AVAILABLE.
func (r roster) leader(p *meta.Partition) (node int32, code int16) {
	if !r.has(p.Leader) {
		return -1, kerr.LeaderNotAvailable.Code
	}
	return p.Leader, 0
}

// offline returns a partition's replicas that are not in the roster. It is never nil.
func (r roster) offline(p *meta.Partition) []int32 {
	nodes := []int32{}
	for _, replica := range p.Replicas {
		if !r.has(replica.NodeID) {
			nodes = append(nodes, replica.NodeID)
		}
	}
	return nodes
}
