package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

const (
	// maxObjectBytes is the backlog at which an object is cut, unless segments are smaller.
	maxObjectBytes = 128 << 20
	// maxWait is the age of a backlog at which a smaller one is.
	maxWait = time.Hour
	// holdIntervals is how long an open transaction may hold up an upload without a warning: by default
	// the longest timeout of a transaction.
	holdIntervals = 15
	// maxRetryTicks is the longest delay after a failed upload.
	maxRetryTicks = 32
)

// Leader is a partition's leader, as far as its Uploader needs it.
type Leader interface {
	LeaderEpoch() int32
	LastStable() int64
	// Produced returns the bytes appended in this leadership.
	Produced() int64
}

// Policy holds the configs of a tiered topic.
type Policy struct {
	SegmentBytes int64
	Local, Total storage.Retention
}

// Uploader is a leader's work on the tier: it uploads the log, applies retention to the objects, and
// deletes them. Its exported methods are safe for concurrent use.
type Uploader struct {
	p      *Partition
	log    *storage.Log
	leader Leader
	policy atomic.Pointer[Policy]
	busy   atomic.Bool  // a step is running
	cutMs  atomic.Int64 // the backlog was appended after this time

	uploadFault, expiryFault fault

	// Only steps use these.
	expiry      expiry
	uncommitted *meta.ExtendTier // an uploaded object, until the metadata shows its fate
	credited    int64            // the part of Leader.Produced that uploads have used
	heldSince   time.Time
	failures    int
	retryAt     time.Time
}

// Uploader returns the Uploader of a leadership, which is was if that belongs to p.
func (p *Partition) Uploader(was *Uploader, log *storage.Log, leader Leader, policy Policy) *Uploader {
	u := was
	if u == nil || u.p != p {
		u = &Uploader{p: p, log: log, leader: leader, credited: leader.Produced(), expiry: expiry{p: p, leader: leader}}
	}
	u.policy.Store(&policy)
	return u
}

// Status describes a tiered partition on its leader.
type Status struct {
	// Start is the log start, LocalStart the first offset on the disk, and End the first not uploaded.
	Start, LocalStart, End int64
	// Bytes is the size of the objects, and BacklogBytes that of the records from End on.
	Bytes, BacklogBytes int64
	// Lag is how long the oldest of those has waited at most.
	Lag time.Duration
}

// Status returns the current figures. It may read from the disk, but not from the store.
func (u *Uploader) Status() Status {
	s, local := u.p.State(), u.log.LogStart()
	status := Status{Start: s.Start, LocalStart: max(local, s.Start), End: s.End, Bytes: s.Bytes(), BacklogBytes: u.log.BytesFrom(s.End)}
	if s.End < 0 {
		status.Start, status.End = local, local
	}
	if status.BacklogBytes > 0 {
		status.Lag = max(0, time.Since(time.UnixMilli(max(u.log.SegmentAt(s.End).FirstMs, u.cutMs.Load()))))
	}
	return status
}

// Fault returns what keeps the Uploader from its work, or nil.
func (u *Uploader) Fault() error { return cmp.Or(u.uploadFault.get(), u.expiryFault.get()) }

// Trim commits a higher log start, which must not be above the high watermark. It needs no store.
func (u *Uploader) Trim(ctx context.Context, start int64) error {
	s := u.p.State()
	if s.Start < 0 { // nothing has been evicted yet
		start = max(start, u.log.LogStart())
	}
	if start <= s.Start {
		return nil
	}
	return u.p.t.o.Ask(ctx, meta.TrimTier{Leader: s.Leader(u.leader.LeaderEpoch()), Start: start,
		LastEpoch: u.log.Replica().EpochBefore(start), ExpiredBytes: s.ExpiredBytes})
}

// Evict applies the local limits to the records that the tier has. A store that is ahead or behind may lack any.
func (u *Uploader) Evict(now time.Time, highWatermark int64) error {
	owner := u.p.t.ownership.Load().standing < ahead
	s := u.p.State().In(u.p.t.o.Image()) // a claim may have lowered its end
	if !owner || s == nil {
		return nil
	}
	return u.log.Evict(now, min(s.End, u.p.State().End, highWatermark), u.policy.Load().Local)
}

// step uploads at most one object, and reports whether another is ready.
func (u *Uploader) step(ctx context.Context) (more bool) {
	t := u.p.t
	policy := u.policy.Load()
	now := time.Now()
	if u.log.LogEnd() <= u.p.State().End {
		u.cutMs.Store(now.UnixMilli())
	}
	if u.Trim(ctx, 0) != nil || !t.recognized.Load() {
		return false
	}
	if t.verified.Load() && !now.Before(u.retryAt) {
		var err error
		if more, err = u.upload(ctx, policy); err == nil {
			u.failures = 0
		} else {
			err = fmt.Errorf("%s/%d is not uploaded to the tier: %w", u.p.topic, u.p.State().Index, err)
			backoff := wait.Backoff{First: t.tick(), Max: maxRetryTicks * t.tick()}
			u.retryAt = time.Now().Add(backoff.Delay(u.failures))
			u.failures++
		}
		if u.failures != 1 { // a single failure is routine for an object store
			u.report(ctx, &u.uploadFault, err)
		}
	}
	if u.expiry.due(now) {
		u.report(ctx, &u.expiryFault, u.expiry.run(ctx, func() storage.Retention { return u.policy.Load().Total }, u.log))
	}
	return more
}

// report sets a fault, unless its cause is the end of the leadership.
func (u *Uploader) report(ctx context.Context, f *fault, err error) {
	ended := ctx.Err() != nil || errors.Is(err, storage.ErrClosed) || errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.UnknownTopicOrPartition)
	if !ended && f.set(err) {
		u.p.t.o.Logger.Warn("a tiered partition needs attention", "topic", u.p.topic, "partition", u.p.State().Index, "error", err)
	}
}

func (u *Uploader) upload(ctx context.Context, policy *Policy) (more bool, err error) {
	t := u.p.t
	s := u.p.State()
	now := time.Now()
	leader := s.Leader(u.leader.LeaderEpoch()) // before the log is read, for which it vouches
	if c := u.uncommitted; c != nil && c.From == s.End && c.Leader == leader {
		return false, t.o.Ask(ctx, *c)
	}
	status := u.Status()
	stable := u.leader.LastStable()
	size := min(policy.SegmentBytes, maxObjectBytes)
	maxLag := min(maxWait, max(cmp.Or(policy.Local.Age, maxWait), t.o.Interval))
	switch gap := status.LocalStart > s.End; {
	case gap:
	case status.BacklogBytes < size && status.Lag < maxLag:
		return false, nil
	case stable <= s.End:
		return false, u.held(now)
	case !u.admit(min(status.BacklogBytes, size)):
		return false, nil
	}
	u.heldSince = time.Time{}
	d, err := newDraft(u.log, u.p.topic, s, size, stable)
	if err != nil || d.To == d.From {
		return false, err
	}
	if err = d.upload(ctx, u.p.folder); err == nil {
		err = t.store.findMarker(ctx, t.o.Image())
	}
	if err != nil {
		_ = t.store.delete(ctx, u.p.folder.key(d.Object)) // or each attempt could leave an orphan
		return false, err
	}
	u.uncommitted = &meta.ExtendTier{Leader: leader, From: d.From, To: d.To, Object: d.ID,
		LastEpoch: u.log.Replica().EpochBefore(d.To), MaxMs: d.MaxMs, Bytes: d.Size}
	if d.From < status.LocalStart && u.p.State().End == d.From {
		t.o.Logger.Warn("records are neither on the disk nor known to be in the tier, as after a recovery from older metadata: consumers skip them",
			"topic", u.p.topic, "partition", s.Index, "from", d.From, "to", d.To)
	}
	if err := t.o.Ask(ctx, *u.uncommitted); err != nil {
		return false, err
	}
	if d.To >= stable {
		u.cutMs.Store(now.UnixMilli())
	}
	return status.BacklogBytes >= 2*size, nil
}

// admit reports whether that many bytes may be uploaded now. As when a replica catches up, only
// an inherited backlog is throttled, and what producers add goes on top.
func (u *Uploader) admit(bytes int64) bool {
	credit := min(u.leader.Produced()-u.credited, bytes)
	if credit < bytes && !u.p.t.admitCatchUp(bytes-credit) {
		return false
	}
	u.credited += credit
	return true
}

// held returns an error once an open transaction has held up an upload for too long.
func (u *Uploader) held(now time.Time) error {
	if u.heldSince.IsZero() {
		u.heldSince = now
	}
	if now.Sub(u.heldSince) < holdIntervals*u.p.t.o.Interval {
		return nil
	}
	for _, p := range u.log.Producers() {
		if p.TxnFirstOffset == u.leader.LastStable() {
			return fmt.Errorf("producer %d has had a transaction open since offset %d: let it finish, or restart that producer", p.ProducerID, p.TxnFirstOffset)
		}
	}
	return nil // too few replicas are in sync, which is reported elsewhere
}
