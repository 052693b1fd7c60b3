package meta

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// revision is a change of one partition. Every change passes through revise, which alone
// picks leaders, maintains the ELR and raises epochs.
//
// Each event (a fenced node, a new ISR, a config, a move) could adjust the fields that it
// affects. But the fields depend on each other, and the forgotten combination loses records: a
// lowered min.insync.replicas must empty the ELR, a new ISR may end a move and so change the
// leader. So an event only states its own fact, and revise restores these invariants:
//
//  1. Every member of the ISR or the ELR has all committed records. No node is in both.
//  2. The ELR is empty while the ISR has min.insync.replicas members: only below that does
//     the high watermark stand still (KIP-966).
//  3. No fenced node is in the ISR.
//  4. The leader is in the ISR. There is none only if no member of the ISR or the ELR is up.
//  5. A node that is draining, impaired, skewed or retiring leads only what no fitter
//     member of the ISR can.
//  6. Every change raises the partition epoch, and every change of leader the leader epoch.
type revision struct {
	// Partition is the next state. Its slices are shared with the old one: replace them.
	Partition
	image *Image
	topic *Topic

	touch   bool // raise the partition epoch even if nothing else changes
	restart bool // raise the leader epoch even if the leader stays
	unclean bool // elect a replica that may lack records rather than none

	behind []int32 // replicas that an unclean election passes over
}

// revise returns the state of p after edit, or nil if it is unchanged. im must already contain
// the brokers and configs that the same batch changes. edit may be nil.
func revise(im *Image, t *Topic, p *Partition, edit func(*revision)) *Partition {
	r := revision{Partition: *p, image: im, topic: t}
	r.Fresh = !p.Opened()
	if edit != nil {
		edit(&r)
	}
	r.setISR(filter(r.ISR, func(n int32) bool { return im.Broker(n).up() }))
	r.elect()
	r.shedUnfit()
	if r.finishMove() {
		r.elect()
	}
	if len(r.ELR) > 0 && len(r.ISR) >= t.MinInSync(&r.Partition) {
		r.ELR = nil
	}
	switch {
	case r.Leader != -1:
		r.LastKnownLeader = -1
	case p.Leader != -1:
		r.LastKnownLeader = p.Leader
	}
	if r.restart || r.Leader != p.Leader || r.strandsConsumers(p) {
		r.LeaderEpoch++
	} else if !r.touch && r.sameMembers(p) {
		return nil
	}
	next := r.Partition
	next.Epoch++
	return &next
}

// strandsConsumers reports whether the partition goes on without a follower that may serve its
// rack's consumers (KIP-392). Only a new leader epoch brings franz-go's back to the leader.
func (r *revision) strandsConsumers(old *Partition) bool {
	leader := r.image.Broker(r.Leader)
	if leader == nil || r.topic.Internal {
		return false
	}
	return slices.ContainsFunc(old.ISR, func(node int32) bool {
		b := r.image.Broker(node)
		return b != nil && b.Rack != "" && b.Rack != leader.Rack && !slices.Contains(r.ISR, node)
	}) && len(r.ISR) >= r.topic.MinInSync(&r.Partition)
}

// reviseReplicasOf appends to records the changes of all partitions that have, or wait for, a
// replica on a node. They see the effect of records, and commit with them as one batch.
func reviseReplicasOf(im *Image, node int32, records []Record, edit func(*revision)) ([]Record, error) {
	im, err := im.Apply(im.Index()+1, records)
	if err != nil {
		return nil, err
	}
	for t, p := range partitionsOf(im) {
		if p.HasReplica(node) || slices.Contains(p.Target, node) {
			records = appendChange(records, revise(im, t, p, edit))
		}
	}
	return records, nil
}

// reviseEach revises the partition that each part of a request names. If edit returns an
// error for a part, its partition stays as it is. The response is a []error in request order.
func reviseEach[T any](im *Image, parts []T, ref func(T) PartitionRef, edit func(T, *revision) error) (any, []Record, error) {
	errs := make([]error, len(parts))
	var records []Record
	revised := map[PartitionRef]*Partition{} // a request may name a partition twice
	for i, part := range parts {
		at := ref(part)
		p := revised[at]
		if p == nil {
			if p, errs[i] = at.find(im); p == nil {
				continue
			}
		}
		next := revise(im, im.Topic(at.Topic), p, func(r *revision) { errs[i] = edit(part, r) })
		if next != nil && errs[i] == nil {
			revised[at], records = next, append(records, next)
		}
	}
	return errs, records, nil
}

// reviseConfigured appends to config records the changes that they cause in partitions. A new
// min.insync.replicas raises the partition epoch, which voids ISR changes that are under way.
func reviseConfigured(before *Image, records []Record) ([]Record, error) {
	im, err := before.Apply(before.Index()+1, records)
	if err != nil {
		return nil, err
	}
	for was, t := range im.TopicsSince(before) {
		switched, err := switchTiering(im, was, t)
		if err != nil {
			return nil, err
		}
		records = append(records, switched...)
		returned := before.Returning(was) && !t.Importing()
		for _, p := range t.Partitions {
			if touch, restart := was.MinInSync(p) != t.MinInSync(p), switched != nil || returned; touch || restart || p.Leader == -1 {
				records = appendChange(records, revise(im, t, p, func(r *revision) {
					r.touch, r.restart = touch, restart
					if returned {
						r.LeaderEpoch = max(r.LeaderEpoch, clusterapi.ReturnedEpoch-1)
					}
				}))
			}
		}
	}
	return records, nil
}

// setISR replaces the ISR. Members that leave go to the ELR, until revise empties it.
func (r *revision) setISR(isr []int32) {
	if !slices.Equal(isr, r.ISR) {
		r.ELR = sorted(without(slices.Concat(r.ELR, r.ISR), isr...))
		r.ISR = sorted(isr)
	}
}

// distrust takes nodes that may lack committed records out of the ISR and the ELR.
func (r *revision) distrust(nodes ...int32) {
	r.ISR, r.ELR = without(r.ISR, nodes...), without(r.ELR, nodes...)
}

// elect picks the leader: from the ISR, else from the ELR, else uncleanly if that is allowed.
func (r *revision) elect() {
	if r.Leader = r.fittest(r.ISR, r.Leader); r.Leader != -1 {
		return
	}
	r.Leader = r.fittest(r.ELR, -1)
	if r.Leader == -1 && (r.unclean || r.topic.value("unclean.leader.election.enable") == "true") {
		if r.Leader = r.fittest(without(r.Nodes(), r.behind...), r.LastKnownLeader); r.Leader != -1 {
			r.forgetCommitted()
		}
	}
	if r.Leader != -1 {
		r.setISR([]int32{r.Leader})
	}
}

// forgetCommitted begins a leader epoch in which the leader's log defines what is committed.
func (r *revision) forgetCommitted() {
	r.ELR = nil
	r.UncleanEpoch = r.LeaderEpoch + 1
	r.restart = true
}

// fittest returns the candidate that should lead, or -1 if all are fenced. Among equals it
// takes favourite, then the first in the order of the replicas.
func (r *revision) fittest(candidates []int32, favourite int32) int32 {
	best, highest := int32(-1), unfit
	for _, replica := range r.Replicas {
		n := replica.NodeID
		f := r.image.Broker(n).fitness()
		if f != unfit && slices.Contains(candidates, n) && (f > highest || f == highest && n == favourite) {
			best, highest = n, f
		}
	}
	return best
}

// shedUnfit takes followers that would hold up writes out of the ISR: draining ones always,
// impaired ones if enough others remain. One storage system may stall all nodes at once, and
// waiting for it is better than refusing writes.
func (r *revision) shedUnfit() {
	isr := filter(r.ISR, func(n int32) bool { return n == r.Leader || !r.image.Broker(n).Draining })
	healthy := filter(isr, func(n int32) bool { return n == r.Leader || !r.image.Broker(n).Impaired })
	if len(healthy) < len(isr) && len(healthy) >= r.topic.MinInSync(&r.Partition) {
		isr = healthy
	}
	r.setISR(isr)
}

func (r *revision) sameMembers(p *Partition) bool {
	return slices.Equal(r.Replicas, p.Replicas) && slices.Equal(r.ISR, p.ISR) && slices.Equal(r.ELR, p.ELR) &&
		slices.Equal(r.Target, p.Target) && slices.Equal(r.Adding, p.Adding)
}

// partitionsOf yields all partitions in the order of their topic ids.
func partitionsOf(im *Image) iter.Seq2[*Topic, *Partition] {
	return func(yield func(*Topic, *Partition) bool) {
		for t := range values(im.topics) {
			for _, p := range t.Partitions {
				if !yield(t, p) {
					return
				}
			}
		}
	}
}

// appendChange appends the result of revise, if there is one.
func appendChange(records []Record, p *Partition) []Record {
	if p == nil {
		return records
	}
	return append(records, p)
}

func filter(nodes []int32, keep func(int32) bool) []int32 {
	var kept []int32
	for _, n := range nodes {
		if keep(n) {
			kept = append(kept, n)
		}
	}
	return kept
}

func without(nodes []int32, drop ...int32) []int32 {
	return filter(nodes, func(n int32) bool { return !slices.Contains(drop, n) })
}

func sorted(nodes []int32) []int32 { return slices.Sorted(slices.Values(nodes)) }
