package isr

import (
	"slices"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

// tieredHistory is what the history of a tiered partition has in addition.
type tieredHistory struct {
	producers producerTable // after the committed records
	clients   [producers]client
	tier      *meta.TierState // in the latest image
	expired   int64           // leaders deleted the records below before they knew of the tier

	uncleanEpoch int32
	uncleanEnd   int64 // the end of the tier at that election
	yielding     bool  // no leader has served since

	forked  bool
	foreign uint64 // an object of the other cluster that must not be deleted, or 0
}

// current reports whether the replica leads in the latest epoch, on its own disk.
func (r *localReplica) current() bool {
	return r.leaderEpoch() == r.c.oracle.topic.Partitions[r.index].LeaderEpoch && !r.b.restored
}

// outdated reports whether the replica has yet to learn of an unclean election.
func (r *localReplica) outdated() bool {
	unclean := r.c.oracle.partitions[r.index].uncleanEpoch
	return unclean > 0 && r.b.image.Partition(r.ref().Topic, r.index).UncleanEpoch < unclean
}

// tierChanged checks that a new object continues the tier with the committed records.
func (o *oracle) tierChanged(p *meta.Partition, s *meta.TierState) {
	h := &o.partitions[p.Index]
	if o.c.unclean && p.UncleanEpoch > h.uncleanEpoch {
		o.c.Logf("partition %d gives up the records from %d on", p.Index, s.End)
		h.keepOnlyTier(p.UncleanEpoch)
	}
	was := h.tier
	if h.tier = s; was == nil || was == s {
		return
	}
	o.c.Logf("the tier has [%d, %d) of partition %d", s.Start, s.End, p.Index)
	switch last := o.c.folders[p.Index][s.Last]; {
	case s.Start < was.Start || s.End < was.End || s.End > h.end():
		o.c.Fail("the tier goes from [%d, %d) to [%d, %d), and the commits end at %d", was.Start, was.End, s.Start, s.End, h.end())
	case s.Start > was.End:
		h.foreign = 0 // a start that skips offsets leaves no overlap to prove a fork
	case s.End > was.End:
		o.consumed(p.Index, was.End, s.End, last.records, last.aborted)
	}
}

// keepOnlyTier gives up all that an unclean election may lose.
func (h *history) keepOnlyTier(epoch int32) {
	end := h.tier.End
	h.uncleanEpoch, h.uncleanEnd, h.yielding = epoch, end, true
	h.records, h.committedIn, h.deleted, h.producers = h.records[:end], h.committedIn[:end], 0, producerTable{}
	h.producers.apply(h.records...)
	for id, c := range h.clients {
		if c.acked > h.producers[id].expected(c.epoch) {
			h.clients[id].reset()
		}
	}
}

// sequenced checks that a newly committed record is its producer's next.
func (o *oracle) sequenced(h *history, r record) {
	want := h.producers[r.producer].expected(r.producerEpoch)
	lostBefore := r.sequence > want && r.epoch < h.uncleanEpoch // a deposed leader took it, and was reinstated
	if r.producer != 0 && r.marker == 0 && r.sequence != want && !lostBefore {
		o.c.Fail("offset %d has sequence %d of producer %d instead of %d", r.offset, r.sequence, r.producer, want)
	}
	h.producers.apply(r)
}

// sample reads from a replica at a random offset, and just below its log.
func (o *oracle) sample(r *localReplica) {
	h, p := &o.partitions[r.index], r.b.image.Partition(r.ref().Topic, r.index)
	if r.outdated() || h.uncleanEpoch > 0 && !slices.Contains(p.ISR, r.b.ID) {
		return
	}
	if start, stable := max(h.tier.Start, h.expired), r.log.lastStable(min(r.log.high, h.end())); start < stable {
		r.consume(start+o.c.Rand.Int64N(stable-start), stable)
		r.consume(max(start, min(r.log.start, stable)-1), stable)
	}
}

// consumed checks that records include the committed ones in [from, to), and that a
// read_committed consumer would skip exactly those that are aborted.
func (o *oracle) consumed(index int32, from, to int64, records []record, aborted []transaction) {
	h := &o.partitions[index]
	for _, r := range h.records[min(max(from, h.expired), to):to] {
		if !slices.Contains(records, r) {
			o.c.Fail("a consumer of partition %d misses the record at offset %d", index, r.offset)
		}
		if r.producer <= quietProducer || r.marker != 0 || r.offset < h.uncleanEnd { // its marker may be lost
			continue
		}
		rest := h.records[r.offset:]
		end := slices.IndexFunc(rest, func(m record) bool { return m.producer == r.producer && m.marker != 0 })
		skipped := slices.ContainsFunc(aborted, func(t transaction) bool { return t.producer == r.producer && t.first <= r.offset && r.offset < t.last })
		switch {
		case end < 0:
			o.c.Fail("a consumer of partition %d gets offset %d of an open transaction", index, r.offset)
		case skipped != (rest[end].marker == abort):
			o.c.Fail("a consumer of partition %d mistakes the outcome of the transaction at offset %d", index, r.offset)
		}
	}
}

func (o *oracle) forkSeen(r *localReplica) {
	if r.current() && !o.partitions[r.index].forked {
		o.c.Fail("node %d sees a fork in partition %d, which has none", r.b.ID, r.index)
	}
}

func (o *oracle) deleting(index int32, x tier.Object) {
	if x.ID == o.partitions[index].foreign {
		o.c.Fail("another cluster loses [%d, %d) of partition %d", x.From, x.To, index)
	}
}

// uploaded reports whether the tier has all stable records, in an unbroken chain of the recorded size.
func (o *oracle) uploaded() bool {
	for i, p := range o.topic.Partitions {
		s, l, size := o.partitions[i].tier, o.c.broker(p.Leader).logs[i], int64(0)
		for _, link := range tier.NewChain(s, o.c.folders[i].list()).Links {
			if size += link.Size; link.Missing {
				return false
			}
		}
		if s.End < l.lastStable(l.high) || size != s.Bytes() {
			o.c.Logf("partition %d ends at %d, and has objects of size %d in %+v", i, l.high, size, s)
			return false
		}
	}
	return true
}
