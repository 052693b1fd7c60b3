package isr

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim"
)

// oracle knows all that any client was told, and checks the cluster against it.
type oracle struct {
	c          *cluster
	topic      *meta.Topic // in the latest image; nil until it is created
	partitions [maxPartitions]history
	leaders    map[leaderEpoch]meta.ID // by incarnation
}

type leaderEpoch struct{ partition, epoch int32 }

// history is what the leaders of a partition have committed.
type history struct {
	records     []record // by offset
	committedIn []int32  // by offset: the leader epoch in which the high watermark passed it
	deleted     int64    // the highest log start offset that DeleteRecords could acknowledge
	recovered   bool     // a record was acknowledged after the last fault
	tieredHistory
}

func (h *history) end() int64 { return int64(len(h.records)) }

// metadataChanged checks the rules that hold within one image.
func (o *oracle) metadataChanged(im *meta.Image) {
	if o.topic = im.TopicByName(topicName); o.topic == nil {
		return
	}
	for _, p := range o.topic.Partitions {
		if s := o.topic.Tier(p.Index); s != nil {
			o.tierChanged(p, s)
		}
		up := func(n int32) bool { return im.Broker(n) != nil && !im.Broker(n).Fenced }
		switch {
		case slices.ContainsFunc(p.ISR, func(n int32) bool { return !up(n) }):
			o.c.Fail("the ISR of partition %d has a fenced node", p.Index)
		case p.Leader >= 0 && !slices.Contains(p.ISR, p.Leader):
			o.c.Fail("the leader of partition %d is not in its ISR", p.Index)
		case p.Leader < 0 && (len(p.ISR) > 0 || slices.ContainsFunc(p.ELR, up)):
			o.c.Fail("partition %d has no leader, although an eligible replica is up", p.Index)
		}
	}
}

// elected checks that a new leader is the only one of its epoch, and has what earlier ones committed.
func (o *oracle) elected(r *localReplica, epoch int32) {
	key, h := leaderEpoch{r.index, epoch}, &o.partitions[r.index]
	if other, taken := o.leaders[key]; taken && other != r.b.self.Incarnation {
		o.c.Fail("two processes lead partition %d in epoch %d", r.index, epoch)
	}
	o.leaders[key] = r.b.self.Incarnation
	if r.outdated() {
		return
	}
	h.yielding = false
	superseded := slices.ContainsFunc(h.committedIn, func(e int32) bool { return e > epoch })
	if !superseded && !r.b.restored && !o.hasAll(r.log, h) {
		o.c.Fail("node %d leads partition %d without all committed records", r.b.ID, r.index)
	}
	if epoch == o.topic.Partitions[r.index].LeaderEpoch && r.log.start < h.deleted && !r.b.restored {
		o.c.Fail("node %d leads partition %d with deleted records below %d", r.b.ID, r.index, h.deleted)
	}
}

// observe records what a leader commits and acknowledges.
func (o *oracle) observe(r *localReplica) {
	if r.outdated() {
		r.leader.Acks()
		return
	}
	h, high := &o.partitions[r.index], r.leader.HighWatermark()
	epoch, _ := r.leader.Leading()
	for _, rec := range r.log.between(h.end(), high) {
		o.sequenced(h, rec)
		h.records, h.committedIn = append(h.records, rec), append(h.committedIn, epoch)
	}
	o.shown(r, r.log.high, high)
	h.deleted = max(h.deleted, r.leader.LowWatermark())
	if r.leader.OffsetsAvailable() && !r.b.restored && high < h.end() && h.committedIn[high] < epoch {
		o.c.Fail("the end offset of partition %d goes back to %d", r.index, high)
	}
	for _, ack := range r.leader.Acks() {
		if ack.Err == nil && int64(ack.ID) > high {
			o.c.Fail("node %d acknowledges offset %d before it is committed", r.b.ID, ack.ID-1)
		}
		h.recovered = h.recovered || ack.Err == nil && o.c.Phase() == sim.Liveness
	}
}

// shown checks the records in [from, to), which a replica makes visible to consumers.
func (o *oracle) shown(r *localReplica, from, to int64) {
	if from < to && !r.outdated() && !o.partitions[r.index].includes(r.log.between(from, to)) {
		o.c.Fail("node %d shows uncommitted records of partition %d in [%d, %d)", r.b.ID, r.index, from, to)
	}
}

func (h *history) includes(records []record) bool {
	return !slices.ContainsFunc(records, func(r record) bool { return r.offset >= h.end() || h.records[r.offset] != r })
}

// hasAll reports whether a log has every committed record that was neither deleted nor compacted away.
func (o *oracle) hasAll(l *diskLog, h *history) bool {
	if l == nil || l.end < h.end() {
		return h.end() == 0
	}
	if l.start > h.end() {
		return false
	}
	got, want := l.between(0, h.end()), h.records[l.start:]
	return h.includes(got) && table(got) == table(want) && (o.c.compacted || len(got) == len(want))
}

// electable checks that every member of an ISR or ELR is durable up to the high watermark.
// The exception is a node whose loss the controller cannot know of yet, or that an unclean election has just chosen.
func (o *oracle) electable() error {
	if o.topic == nil {
		return nil
	}
	for i, p := range o.topic.Partitions {
		end := o.partitions[i].end()
		for _, b := range o.c.brokers {
			if l := b.logs[i]; end > 0 && (l == nil || l.Durable() < end) && p.Complete(b.ID) && !b.hidesLoss() && !o.partitions[i].yielding {
				return fmt.Errorf("node %d could lead partition %d, but lacks records below %d", b.ID, i, end)
			}
		}
	}
	return nil
}

// converged reports whether all moves have ended, every replica is in sync and identical to
// the history, and no other node keeps a directory.
func (o *oracle) converged() bool {
	for i, p := range o.topic.Partitions {
		h := &o.partitions[i]
		if !h.recovered || p.Target != nil || len(p.ISR) < len(p.Replicas) || p.Leader != p.Replicas[0].NodeID {
			o.c.Logf("partition %d is not at rest: %+v", i, p)
			return false
		}
		for _, b := range o.c.brokers {
			l := b.logs[i]
			if !b.gone && (p.HasReplica(b.ID) != (l != nil) || l != nil && (!o.hasAll(l, h) || l.high != h.end())) {
				o.c.Logf("partition %d ends at %d, and node %d has %+v", i, h.end(), b.ID, l)
				return false
			}
		}
	}
	return true
}
