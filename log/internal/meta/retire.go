package meta

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/placement"
)

// RetireNode takes a node out of the cluster for good. The controller moves its replicas to
// other nodes, then removes it. The response is nil or an *Error.
type RetireNode struct {
	NodeID int32
	// Dead removes a fenced node at once. Its partitions keep listing it as an offline replica
	// until another node can take its place.
	Dead bool
	// AcceptLoss removes a dead node even if no other has all records of a partition. The
	// partition continues with what another replica has, or empty.
	AcceptLoss bool
	// Cancel keeps a retiring node. Replicas that have left do not return.
	Cancel       bool
	ValidateOnly bool
}

func init() { registerRequest[RetireNode, any](0) }

func (req RetireNode) decide(c *Controller) (any, []Record, error) {
	b := c.image.Broker(req.NodeID)
	if b == nil && c.image.Node(req.NodeID) != nil { // it joined but never registered
		b = &Broker{NodeID: req.NodeID, Fenced: true}
	}
	var records []Record
	var err error
	switch {
	case c.image.Retired(req.NodeID):
		err = Errorf(kerr.BrokerIDNotRegistered, "node %d is already retired", req.NodeID)
	case b == nil:
		err = Errorf(kerr.BrokerIDNotRegistered, "the cluster has no node %d", req.NodeID)
	case req.Cancel:
		records, err = c.cancelRetirement(b)
	case !slices.ContainsFunc(hosts(c.image), func(n placement.Node) bool { return n.ID != b.NodeID }):
		err = Errorf(kerr.InvalidRequest, "no node would remain after node %d: join another one first", b.NodeID)
	case req.Dead:
		records, err = c.removeDead(b, req.AcceptLoss)
	case !b.Retiring:
		records, err = c.startRetirement(b)
	}
	if req.ValidateOnly {
		records = nil
	}
	return nil, records, err
}

func (c *Controller) startRetirement(b *Broker) ([]Record, error) {
	if b.Fenced {
		return nil, Errorf(kerr.InvalidRequest, `node %d is down: start it, or run "millrace cluster retire %[1]d --dead" if it is gone for good`, b.NodeID)
	}
	remaining := len(hosts(c.image)) - 1
	for t, p := range partitionsOf(c.image) {
		if wanted := p.wanted(); !t.Internal && len(wanted) > remaining && slices.Contains(wanted, b.NodeID) {
			return nil, Errorf(kerr.InvalidReplicationFactor, `topic %q has %d replicas, too many for the cluster without node %d: join another node first, or run "millrace topic alter %[1]s --replicas %[4]d"`,
				t.Name, len(wanted), b.NodeID, remaining)
		}
	}
	state := b.state()
	state.Retiring = true
	c.report.info("node is retiring", "node", b.NodeID)
	return reviseReplicasOf(c.image, b.NodeID, []Record{state}, nil)
}

func (c *Controller) cancelRetirement(b *Broker) ([]Record, error) {
	if !b.Retiring {
		return nil, Errorf(kerr.InvalidRequest, "node %d is not being retired", b.NodeID)
	}
	state := b.state()
	state.Retiring = false
	c.report.info("node is no longer retiring", "node", b.NodeID)
	return reviseReplicasOf(c.image, b.NodeID, []Record{state}, func(r *revision) {
		if !slices.Contains(r.wanted(), b.NodeID) {
			_ = r.retarget(r.original()) // a move that cannot be undone safely runs to its end
		}
	})
}

// finishRetirements removes the retiring nodes that hold nothing any more.
func (c *Controller) finishRetirements() ([]Record, error) {
	var records []Record
	for b := range c.image.Brokers() {
		if b.Retiring && !holdsReplicas(c.image, b.NodeID) {
			c.report.info("node is retired", "node", b.NodeID)
			records = append(records, removalOf(c.image, b.NodeID)...)
		}
	}
	return records, nil
}

func holdsReplicas(im *Image, node int32) bool {
	for _, p := range partitionsOf(im) {
		if p.HasReplica(node) || slices.Contains(p.Target, node) {
			return true
		}
	}
	return false
}

// removalOf returns the records that remove a node and its configs.
func removalOf(im *Image, node int32) []Record {
	records := []Record{&NodeRemoval{NodeID: node}}
	for key := range im.NodeConfigs(node) {
		records = append(records, removedConfig(node, key))
	}
	return records
}

func (c *Controller) removeDead(b *Broker, acceptLoss bool) ([]Record, error) {
	if !b.Fenced {
		return nil, Errorf(kerr.InvalidRequest, `node %d is up: run "millrace cluster retire %[1]d", which moves its replicas first`, b.NodeID)
	}
	var lost []string
	var homes [][]int32 // for partitions that start again empty, in turn
	records, err := reviseReplicasOf(c.image, b.NodeID, removalOf(c.image, b.NodeID), func(r *revision) {
		survivors := filter(r.Nodes(), func(n int32) bool { return r.image.Broker(n) != nil })
		if r.unclean = len(survivors) == 0 || r.lastComplete(b.NodeID); r.unclean {
			lost = append(lost, fmt.Sprintf("%s/%d", r.topic.Name, r.Index))
		}
		r.distrust(b.NodeID)
		r.stopMovingTo(b.NodeID)
		if len(survivors) == 0 {
			if homes == nil {
				homes = c.placer.place(r.image, len(hosts(r.image)), 1)
			}
			r.restartEmpty(homes[len(lost)%len(homes)])
		}
	})
	if len(lost) > 0 && !acceptLoss {
		return nil, Errorf(kerr.InvalidRequest, "node %d has the only complete replica of %s: start it again, or add --accept-data-loss to continue without its records",
			b.NodeID, someOf(lost))
	}
	c.report.warn("dead node removed: its replicas are rebuilt as soon as other nodes can take them", "node", b.NodeID)
	if err != nil {
		return nil, err
	}
	return withDueMoves(c.image, records)
}

// withDueMoves adds the moves that records call for, so that the caller of the request finds
// them in progress. Each replaces the earlier record of its partition.
func withDueMoves(im *Image, records []Record) ([]Record, error) {
	im, err := im.Apply(im.Index()+1, records)
	if err != nil {
		return nil, err
	}
	moves, err := dueMoves(im)
	moved := map[*Partition]bool{}
	for _, r := range moves {
		p := r.(*Partition)
		moved[im.Partition(p.Topic, p.Index)] = true
	}
	records = slices.DeleteFunc(records, func(r Record) bool { p, _ := r.(*Partition); return moved[p] })
	return append(records, moves...), err
}

// stopMovingTo takes a node out of a move that adds it. A replica that was to leave stays instead.
func (r *revision) stopMovingTo(node int32) {
	_, adding, removing := r.Reassignment()
	if slices.Contains(adding, node) {
		r.keepReplicas(without(r.Nodes(), node))
		r.Target = append(without(r.Target, node), removing[:min(len(removing), 1)]...)
	}
}

// restartEmpty puts a partition whose nodes were all removed on home, in place of its first replica.
func (r *revision) restartEmpty(home []int32) {
	r.Replicas = slices.Concat(replicasOn(r.image, home), r.Replicas[1:])
	r.ISR = home
	r.Target = nil
	r.Fresh = true
	r.forgetCommitted()
}
