package isr

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/replication"
)

// localReplica runs one partition's state machine on a broker, as package replica does.
type localReplica struct {
	c     *cluster
	b     *broker
	index int32
	log   *diskLog

	leader   *replication.Leader
	follower *replication.Follower
	upstream *broker // the follower's leader

	syncing  bool
	paused   bool
	reported bool // the controller knows that the log is damaged
	short    bool // the controller has yet to hear that the log ends below the tier

	tieredReplica
}

func (r *localReplica) ref() meta.PartitionRef {
	return meta.PartitionRef{Topic: r.c.oracle.topic.ID, Index: r.index}
}

func (r *localReplica) serve(l *diskLog, p *meta.Partition) {
	r.tier = r.b.image.Topic(p.Topic).Tier(r.index)
	if r.log != l {
		r.log, r.short = l, r.tier != nil && l.end < r.tier.End && p.Complete(r.b.ID)
	}
	switch {
	case l.damaged || r.short || p.Leader < 0:
		r.resign(p)
	case p.Leader == r.b.ID:
		r.lead(p)
	default:
		r.follow(p)
	}
}

// resign ends the role. p is the partition's newest state, or nil.
func (r *localReplica) resign(p *meta.Partition) {
	if r.follower != nil {
		if p != nil && p.Leader != r.upstream.ID {
			r.follower.Follow(p.LeaderEpoch, p.Epoch, p.UncleanEpoch)
		}
		r.leave()
	}
	r.leader, r.follower, r.uploader, r.restarting = nil, nil, nil, nil
}

func (r *localReplica) tick() {
	switch {
	case r.leader != nil:
		if _, leading := r.leader.Leading(); leading && r.uploader != nil {
			r.uploader.tick()
		}
		r.leader.Tick(r.c.Now())
		r.perform()
	case r.follower != nil && r.c.reconnecting() && r.c.Chance(0.4):
		r.follower.Retry()
		r.fetch()
	}
}

// sync makes what is written now safe from a power cut, as soon as the policy and the disk do.
func (r *localReplica) sync() {
	if r.syncing {
		return
	}
	r.syncing = true
	l, end := r.log, r.log.end
	r.b.After(max(r.c.Between(0, syncDelays[r.c.policy]), r.b.stuckUntil-r.c.Now()), func() {
		r.syncing, l.synced = false, max(l.synced, min(end, l.end))
		if r.c.Chance(0.2) {
			l.savedHigh = min(l.high, l.synced)
		}
		r.written()
	})
}

// written tells the state machine that the log's end or durable end has moved.
func (r *localReplica) written() {
	if r.log.synced < r.log.end {
		r.sync()
	}
	if r.leader != nil {
		r.leader.Synced(r.log.Durable())
		r.perform()
	}
	r.fetch()
}

func (r *localReplica) compact() {
	hold := int64(math.MaxInt64)
	if r.leader != nil && r.c.Chance(0.8) { // a swap that has begun ignores the hold
		hold = r.leader.Hold()
	}
	r.log.compact(hold, r.c.Rand.Int64()|1)
}

func (r *localReplica) lead(p *meta.Partition) {
	high := int64(0)
	if r.tier != nil {
		r.yieldToTier(p)
		high = min(r.tier.End, r.log.Durable())
	}
	if r.leader == nil {
		r.resign(p)
		r.leader = replication.NewLeader(r.b.ID, r.log, max(r.log.high, high), r.c.maxLag)
		r.c.oracle.elected(r, p.LeaderEpoch)
	} else if epoch, leading := r.leader.Leading(); epoch != p.LeaderEpoch {
		r.c.oracle.elected(r, p.LeaderEpoch)
	} else if !leading {
		return // a follower has told it of a successor
	}
	if r.tier != nil && r.uploader == nil {
		r.uploader = &uploader{localReplica: r}
	}
	r.log.beginEpoch(p.LeaderEpoch)
	r.leader.Lead(r.c.Now(), replica.LeaderState(r.b.image, r.b.image.Topic(p.Topic), p))
	r.perform()
}

func (r *localReplica) leaderEpoch() int32 {
	epoch, _ := r.leader.Leading()
	return epoch
}

func (r *localReplica) deleteRecords(below int64) {
	if r.uploader != nil {
		r.uploader.trim(below)
		return
	}
	h := &r.c.oracle.partitions[r.index]
	h.expired = max(h.expired, below)
	r.log.deleteBelow(below)
}

// produce appends a record. That of acks=all waits under its end offset as its id.
func (r *localReplica) produce(rec record, all bool) {
	epoch, leading := r.leader.Leading()
	if !leading || all && r.leader.TooFewInSync() || r.c.Now() < r.b.fullUntil {
		return
	}
	rec.offset, rec.epoch = r.log.end, epoch
	r.log.append(rec)
	var id uint64
	if all {
		id = uint64(r.log.end)
	}
	r.leader.Appended(r.c.Now(), id, r.log.end, all)
	r.written()
}

// perform carries out what the leader wants after an input.
func (r *localReplica) perform() {
	leader := r.leader
	r.c.oracle.observe(r)
	r.log.high = leader.HighWatermark()
	if p, ok := leader.Proposal(); ok && (r.c.intercept == nil || !r.c.intercept(r.index, p)) {
		r.b.ask(meta.AlterPartitions{NodeID: r.b.ID, BrokerEpoch: r.b.self.Epoch, Changes: []meta.ISRChange{replica.ISRChange(r.ref(), p)}},
			func(response any, _ *meta.Image) {
				if r.leader == leader && response.([]error)[0] != nil {
					leader.ProposalRefused(r.c.Now(), p)
					r.perform()
				}
			})
	}
	for _, to := range r.c.brokers {
		// An answer that is not urgent may wait for a later input.
		if due := leader.Due(to.ID); due == replication.Now || due != replication.Idle && (!r.c.reconnecting() || r.c.Chance(0.5)) {
			r.answer(to)
		}
	}
}

func (r *localReplica) answer(to *broker) {
	read := r.leader.Wanted(to.ID)
	records := r.log.between(read.From, read.To)
	records = slices.Clone(records[:min(len(records), r.c.fetchSize())])
	if a, ok := r.leader.Answer(r.c.Now(), to.ID, read, len(records) > 0); ok {
		from, high := max(a.DivergingEnd, a.LogStart), read.Fetch.HighWatermark
		a.Compacted = from < high && high < r.log.end && len(r.log.between(from, high)) == 0
		r.c.send(r.b.Node, to.Node, func() { to.replicas[r.index].receive(a, records) })
	}
}

func (r *localReplica) fetched(from *broker, f replication.Fetch) {
	if r.leader == nil || !r.leader.Fetched(r.c.Now(), from.ID, f) {
		r.c.send(r.b.Node, from.Node, func() { from.replicas[r.index].receive(f.Refusal(), nil) })
	}
	if r.leader != nil {
		r.perform()
	}
}

func (r *localReplica) follow(p *meta.Partition) {
	if r.follower == nil || r.upstream.ID != p.Leader {
		r.resign(p)
		r.log.truncate(r.log.end)
		r.follower, r.upstream = replication.NewFollower(r.log, r.b.self.Epoch, r.log.high), r.c.broker(p.Leader)
	}
	r.follower.Follow(p.LeaderEpoch, p.Epoch, p.UncleanEpoch)
	r.fetch()
}

func (r *localReplica) fetch() {
	if r.follower == nil || r.paused || r.restarting != nil {
		return
	}
	r.b.fetchID++
	if f, ok := r.follower.Fetch(r.b.fetchID); ok {
		r.sendFetch(f)
	}
}

func (r *localReplica) leave() {
	r.b.fetchID++
	r.sendFetch(r.follower.Leave(r.b.fetchID))
}

func (r *localReplica) sendFetch(f replication.Fetch) {
	to := r.upstream
	r.c.send(r.b.Node, to.Node, func() { to.replicas[r.index].fetched(r.b, f) })
}

func (r *localReplica) receive(a replication.Answer, records []record) {
	if r.follower == nil {
		return
	}
	do, ok := r.follower.Receive(a)
	switch {
	case !ok:
		return
	case do.Dispute && r.upstream.restored:
		d := meta.Dispute{Partition: r.ref(), LeaderEpoch: r.b.image.Partition(r.ref().Topic, r.index).LeaderEpoch}
		r.b.ask(meta.DisputeLeaders{NodeID: r.b.ID, BrokerEpoch: r.b.self.Epoch, Disputes: []meta.Dispute{d}}, func(any, *meta.Image) {})
		r.pause()
	case do.Dispute:
		r.c.Fail("node %d believes that its leader has lost committed records: %+v", r.b.ID, a)
	case do.Pause:
		r.pause()
	case do.RestartAt > 0 && r.tier != nil:
		r.restartWithProducers(new(do))
		return
	case do.RestartAt >= 0:
		r.c.Logf("node %d restarts partition %d at %d", r.b.ID, r.index, do.RestartAt)
		r.log.restart(do.RestartAt, do.Horizon)
	case do.TruncateTo >= 0:
		r.c.Logf("node %d truncates partition %d from %d to %d", r.b.ID, r.index, r.log.end, do.TruncateTo)
		r.log.truncate(do.TruncateTo)
	case do.Append && r.c.Now() < r.b.fullUntil:
		r.leave()
		r.pause()
	case do.Append && records[0].offset >= r.log.end: // storage rejects overlaps, but not gaps
		for _, rec := range records {
			r.log.append(rec)
		}
	}
	high := min(r.follower.HighWatermark(), r.log.end)
	r.c.oracle.shown(r, r.log.high, high)
	r.log.high = high
	r.log.deleteBelow(min(do.LogStart, high))
	r.written()
}

func (r *localReplica) pause() {
	r.paused = true
	r.b.After(100*time.Millisecond, func() {
		r.paused = false
		r.fetch()
	})
}
