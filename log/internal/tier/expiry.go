package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// deleteIntervals is the time from a higher start to the deletion of its objects: ten minutes by
// default, in which readers on nodes with older metadata finish.
const deleteIntervals = 10

// expiry applies retention to a partition's objects, and deletes those below the start. It runs
// between its leader's uploads, so an object that the state does not know has no successor.
type expiry struct {
	p      *Partition
	leader Leader

	ranAt      time.Time
	scrubbedAt time.Time
	chain      *Chain    // retention needs only the oldest objects, so this may be old
	deleted    int64     // the last doomed start whose time had come
	doomed     int64     // a committed start
	doomedAt   time.Time // when it was seen
	garbage    []Object  // those at or below deleted that are still there
}

func (e *expiry) due(now time.Time) bool {
	return now.Sub(e.ranAt) >= e.p.t.o.Interval || len(e.garbage) > 0
}

func (e *expiry) run(ctx context.Context, limits func() storage.Retention, log *storage.Log) error {
	t, s := e.p.t, e.p.State()
	e.ranAt = time.Now()
	e.p.retryFailures()
	if e.doomed == e.deleted {
		e.doomed, e.doomedAt = s.Start, e.ranAt
	}
	deleting := e.doomed > e.deleted && e.ranAt.Sub(e.doomedAt) >= deleteIntervals*t.o.Interval
	var held error // which must not stop retention
	if deleting {
		var start int64
		if start, held = t.backupHold.start(ctx, s); held == nil {
			e.doomed = max(e.deleted, min(e.doomed, start))
		} else {
			held = fmt.Errorf("the expired objects of %s/%d are not deleted: %w", e.p.topic, s.Index, held)
		}
		deleting = held == nil && e.doomed > e.deleted
	}
	for {
		if deleting || e.outdated(s) {
			if err := e.list(ctx, deleting); err != nil {
				return fmt.Errorf("retention of %s/%d in the tier has stopped: %w", e.p.topic, s.Index, err)
			}
			s, deleting = e.chain.State, false
		}
		if err := e.trim(ctx, s, limits, log.BytesFrom(s.End)); err != nil {
			return fmt.Errorf("retention of %s/%d in the tier has stopped: %w", e.p.topic, s.Index, err)
		}
		if s = e.p.State(); !e.exhausted(s) {
			return cmp.Or(e.collect(ctx), e.fault(s), held)
		}
	}
}

// trim commits the start that the limits call for. The controller checks the leadership, but not the limits,
// so the leader first makes sure that they are current.
func (e *expiry) trim(ctx context.Context, s *meta.TierState, limits func() storage.Retention, localBytes int64) error {
	t, applied := e.p.t, limits()
	start, expired := e.chain.Expire(s, applied, t.o.RetentionTime(), localBytes)
	if start <= s.Start && expired == s.ExpiredBytes {
		return nil
	}
	if err := t.o.CatchUp(ctx); err != nil || limits() != applied {
		return err
	}
	return t.o.Ask(ctx, meta.TrimTier{Leader: s.Leader(e.leader.LeaderEpoch()), Start: start, ExpiredBytes: expired})
}

// exhausted reports whether the start has passed all objects that are known, but not all that exist.
func (e *expiry) exhausted(s *meta.TierState) bool {
	return e.chain.State.End <= s.Start && e.chain.State.End < s.End
}

func (e *expiry) outdated(s *meta.TierState) bool {
	return e.chain == nil || e.exhausted(s) || e.fault(s) != nil || e.scrubDue()
}

// scrubDue reports whether it is time to look for objects that a rule of the store has expired or archived.
func (e *expiry) scrubDue() bool {
	interval := e.p.t.o.ScrubInterval
	return interval > 0 && time.Since(e.scrubbedAt) >= interval
}

// list renews the chain. If deleting, the doomed objects become garbage, orphans included.
func (e *expiry) list(ctx context.Context, deleting bool) error {
	chain, objects, err := e.p.list(ctx)
	if err != nil {
		return err
	}
	if e.scrubDue() {
		e.scrubbedAt = time.Now()
		if e.chain != nil { // not for thousands of partitions at a fail-over
			e.p.probe(chain.State.Start) // archived objects are still listed, and the oldest goes first
		}
	}
	e.chain = chain
	if e.p.t.forked(chain) {
		// A deposed leader takes its successor's objects for a fork, but its request is refused.
		err := e.p.t.o.Ask(ctx, meta.NoteFork{Leader: chain.State.Leader(e.leader.LeaderEpoch())})
		if errors.Is(err, kerr.UnsupportedVersion) { // the controller has yet to be upgraded
			return nil
		}
		return err
	}
	if !deleting {
		return nil
	}
	e.garbage, e.deleted = slices.DeleteFunc(objects, func(o Object) bool { return o.To > e.doomed }), e.doomed
	return nil
}

// collect deletes garbage for about a tick, so that a large trim holds up no uploads.
func (e *expiry) collect(ctx context.Context) error {
	for began := time.Now(); len(e.garbage) > 0 && time.Since(began) < e.p.t.tick(); e.garbage = e.garbage[1:] {
		key := e.p.folder.key(e.garbage[0])
		if err := e.p.t.store.delete(ctx, key); err != nil {
			return fmt.Errorf("delete the expired object %s: %w", e.p.t.store.name(key), err)
		}
	}
	return nil
}

// fault returns what the last listing has found wrong.
func (e *expiry) fault(s *meta.TierState) error {
	if l, broken := e.chain.firstMissing(s.Start); broken {
		return e.p.lost(l, fs.ErrNotExist)
	}
	if e.p.t.forked(e.chain) {
		return forkFault(e.p.t.o.Image(), fmt.Sprintf("%s/%d", e.p.topic, s.Index), `that "millrace log verify --tier" lists`)
	}
	return nil
}
