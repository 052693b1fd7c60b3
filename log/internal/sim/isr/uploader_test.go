package isr

import (
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

const (
	// requestTimeout is how long a node waits for the store, or for its leader's producers.
	requestTimeout = 500 * time.Millisecond
	deleteDelay    = time.Second
)

// object is an object with its content. A record counts as one byte.
type object struct {
	tier.Object
	records   []record
	aborted   []transaction
	producers producerTable
}

// folder holds a partition's objects by ID.
type folder map[uint64]*object

func (f folder) list() (listed []tier.Object) {
	for _, o := range f {
		listed = append(listed, o.Object) // NewChain sorts them
	}
	return listed
}

// uploader models a tier.Uploader.
type uploader struct {
	*localReplica
	step        int
	busyUntil   time.Duration
	uncommitted *meta.ExtendTier
	doomed      int64 // a committed start
	doomedAt    time.Duration
}

// request runs do in the store, which a request may reach late, twice or never. done runs at most
// once, and only if the uploader still waits.
func (u *uploader) request(do, done func()) {
	step, life := u.step, u.b.Life()
	u.busyUntil = u.c.Now() + requestTimeout
	u.c.send(u.b.Node, u.c.store, func() {
		do()
		u.c.send(u.c.store, u.b.Node, func() {
			if u.uploader == u && u.step == step && u.busyUntil > 0 && u.b.Life() == life {
				u.busyUntil = 0
				done()
			}
		})
	})
}

func (u *uploader) ask(body meta.RequestBody) {
	u.b.ask(body, func(_ any, im *meta.Image) { u.b.apply(im) })
}

func (u *uploader) identity() meta.TierLeader {
	return u.tier.Leader(u.leaderEpoch())
}

func (u *uploader) tick() {
	// A restored leader gives way to no log that starts below its own. So, with or without a tier,
	// the promise holds only if a follower returns before retention runs.
	if u.c.Chance(0.3) && !(u.b.restored && u.leader.TooFewInSync()) {
		u.evict()
	}
	if u.c.Now() < u.busyUntil {
		return
	}
	switch u.step++; {
	case u.tier.Start < 0:
		u.trim(0)
	case u.step%5 == 0:
		u.expire()
	default:
		u.upload()
	}
}

func (u *uploader) evict() {
	evictable := u.tier.End - u.c.Rand.Int64N(u.c.localRecords+1)
	u.log.deleteBelow(min(max(evictable, u.tier.Start), u.log.high))
}

func (u *uploader) trim(start int64) {
	if u.tier.Start < 0 {
		start = max(start, u.log.start)
	}
	if start > u.tier.Start {
		u.ask(meta.TrimTier{Leader: u.identity(), Start: start, LastEpoch: u.log.EpochBefore(start), ExpiredBytes: u.tier.ExpiredBytes})
	}
}

func (u *uploader) upload() {
	s, l, leader := u.tier, u.log, u.identity()
	if c := u.uncommitted; c != nil && c.From == s.End && c.Leader == leader {
		u.ask(*c)
		return
	}
	to := min(s.End+1+u.c.Rand.Int64N(int64(3*u.c.fetchSize())), l.lastStable(l.high))
	if l.start > s.End { // a gap
		to = l.start
	}
	if to <= s.End {
		return
	}
	o := &object{Object: tier.Object{From: s.End, To: to, ID: u.c.Rand.Uint64() | 1, Previous: s.Last, Size: to - s.End},
		records: slices.Clone(l.between(s.End, to)), producers: l.producersBelow(to)}
	_, o.aborted = l.replay(l.end)
	u.request(func() { u.c.folders[u.index][o.ID] = o }, func() {
		u.uncommitted = &meta.ExtendTier{Leader: leader, From: o.From, To: to, Object: o.ID, LastEpoch: l.EpochBefore(to), Bytes: o.Size}
		u.ask(*u.uncommitted)
	})
}

// expire applies retention to the objects, and deletes those below an earlier start.
func (u *uploader) expire() {
	s, f := u.tier, u.c.folders[u.index]
	var listed []tier.Object
	u.request(func() { listed = f.list() }, func() {
		chain := tier.NewChain(s, listed)
		start, expired := chain.Expire(s, storage.Retention{Bytes: u.c.totalRecords}, time.Time{}, u.log.end-s.End)
		if start > s.Start || expired != s.ExpiredBytes {
			u.ask(meta.TrimTier{Leader: u.identity(), Start: start, ExpiredBytes: expired})
		}
		if chain.Forked {
			u.c.oracle.forkSeen(u.localReplica)
			return
		}
		if u.c.Now() < u.doomedAt+deleteDelay {
			return
		}
		for _, o := range listed {
			if o.To <= u.doomed {
				u.c.send(u.b.Node, u.c.store, func() {
					u.c.oracle.deleting(u.index, o)
					delete(f, o.ID)
				})
			}
		}
		u.doomed, u.doomedAt = s.Start, u.c.Now()
	})
}
