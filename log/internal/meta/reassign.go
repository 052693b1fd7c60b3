package meta

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// maxIncoming is how many replicas a node copies at a time. They share one rate limit, so more
// would only make each move take longer and hold its extra disk space longer.
const maxIncoming = 4

// Reassign moves partitions to other replicas (KIP-455). A move waits until its nodes have
// room, adds the new replicas, and removes the old ones once the new ones are in sync. The
// response is a []error in request order.
type Reassign struct {
	Moves []Move
	// KeepFactor refuses moves that change the number of replicas (KIP-860).
	KeepFactor bool
}

// Move replaces any earlier move of its partition. An empty Target cancels that move.
type Move struct {
	Partition PartitionRef
	Target    []int32
}

func init() { registerRequest[Reassign, []error](0) }

func (req Reassign) decide(c *Controller) (any, []Record, error) {
	c.report.info("reassignments changed on request")
	return reviseEach(c.image, req.Moves, func(m Move) PartitionRef { return m.Partition }, req.move)
}

func (req Reassign) move(m Move, r *revision) error {
	if len(m.Target) == 0 {
		if r.Target == nil {
			return Errorf(kerr.NoReassignmentInProgress, "the partition is not being moved")
		}
		return r.retarget(r.original())
	}
	for i, n := range m.Target {
		switch b := r.image.Broker(n); {
		case slices.Contains(m.Target[:i], n):
			return Errorf(kerr.InvalidReplicaAssignment, "node %d is given twice", n)
		case r.HasReplica(n):
		case b == nil:
			return Errorf(kerr.InvalidReplicaAssignment, "node %d is not registered", n)
		case b.Retiring:
			return Errorf(kerr.InvalidReplicaAssignment, "node %d is being retired", n)
		}
	}
	if factor := len(r.wanted()); req.KeepFactor && len(m.Target) != factor {
		return Errorf(kerr.InvalidReplicationFactor, "the partition has %d replicas, not %d", factor, len(m.Target))
	}
	return r.retarget(m.Target)
}

// Reassignment describes a queued or running move as Kafka does: replicas are the target
// followed by removing. All are nil if the partition is not being moved.
func (r *Partition) Reassignment() (replicas, adding, removing []int32) {
	if r.Target == nil {
		return nil, nil, nil
	}
	removing = without(r.Nodes(), r.Target...)
	return slices.Concat(r.Target, removing), without(r.Target, r.original()...), removing
}

// original returns the replicas as they were before the present move.
func (r *Partition) original() []int32 { return without(r.Nodes(), r.Adding...) }

// wanted returns the replicas as they will be after the present move.
func (r *Partition) wanted() []int32 {
	if r.Target != nil {
		return r.Target
	}
	return r.Nodes()
}

// retarget queues a move, and drops the replicas that an earlier one added in vain. It changes
// nothing if committed records depend on those.
func (r *revision) retarget(target []int32) error {
	dropped := without(r.Adding, target...)
	complete := slices.Concat(r.ISR, r.ELR)
	if len(without(complete, dropped...)) < min(len(complete), r.topic.MinInSync(&r.Partition)) {
		return Errorf(kerr.InvalidReplicaAssignment, "too few replicas would have all records without the added nodes %v: wait until nodes %v are in sync",
			dropped, without(r.original(), complete...))
	}
	if len(target) != len(r.wanted()) {
		r.Tags = slices.DeleteFunc(slices.Clone(r.Tags), func(t field.Tag) bool { return t.Number == tagGrowsTo })
	}
	r.keepReplicas(without(r.Nodes(), dropped...))
	r.Target = slices.Clone(target)
	if slices.Equal(target, r.original()) {
		r.Target = nil
	}
	return nil
}

// addReplicas appends replicas on registered nodes.
func (r *revision) addReplicas(nodes []int32) {
	r.Replicas = slices.Concat(r.Replicas, replicasOn(r.image, nodes))
	r.Adding = slices.Concat(r.Adding, nodes)
}

// keepReplicas removes all replicas except those on nodes, and puts these in that order.
func (r *revision) keepReplicas(nodes []int32) {
	old := r.Nodes()
	kept := make([]Replica, len(nodes))
	for i, n := range nodes {
		kept[i] = r.Replicas[slices.Index(old, n)]
	}
	r.Replicas = kept
	if removed := without(old, nodes...); len(removed) > 0 {
		r.distrust(removed...)
		r.Adding = without(r.Adding, removed...)
		// A removed replica deletes its files. Should it be added again, the leader must not
		// remember how far it had come.
		r.restart = true
	}
}

// finishMove ends a move whose new replicas are in sync, and reports whether it did. It waits
// as long as removing the old ones would take the ISR below min.insync.replicas.
func (r *revision) finishMove() bool {
	if r.Target == nil {
		return false
	}
	_, adding, removing := r.Reassignment()
	if len(without(adding, r.ISR...)) > 0 || len(without(r.ISR, removing...)) < r.topic.minInSyncOf(len(r.Target)) {
		return false
	}
	r.keepReplicas(r.Target)
	if slices.Contains(r.ISR, r.Target[0]) {
		r.Leader = r.Target[0]
	}
	r.Target, r.Adding = nil, nil
	return true
}

// startMoves starts the queued moves whose nodes have room. Internal topics skip the queue:
// they are small, and every group and transaction depends on them.
func (c *Controller) startMoves() ([]Record, error) {
	var moving []*Partition
	incoming, unfinished := map[int32]int{}, 0
	for _, p := range partitionsOf(c.image) {
		if p.Target == nil {
			continue
		}
		unfinished++
		if p.Leader != -1 {
			moving = append(moving, p)
			for _, n := range without(p.Adding, p.ISR...) {
				incoming[n]++
			}
		}
	}
	if c.moving && unfinished == 0 {
		c.report.now("all reassignments have ended")
	}
	c.moving = unfinished > 0
	var records []Record
	for _, p := range moving {
		t := c.image.Topic(p.Topic)
		missing := func(n int32) bool { return !p.HasReplica(n) }
		busy := func(n int32) bool {
			return missing(n) && (incoming[n] >= maxIncoming && !t.Internal || !c.image.Broker(n).Eligible())
		}
		if slices.ContainsFunc(p.Target, busy) {
			continue
		}
		adding := filter(p.Target, missing)
		for _, n := range adding {
			incoming[n]++
		}
		records = appendChange(records, revise(c.image, t, p, func(r *revision) { r.addReplicas(adding) }))
	}
	return records, nil
}
