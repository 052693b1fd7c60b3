package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

// routineWait is the longest wait for ownership that is not reported.
const routineWait = 10 * time.Second

var errWaiting = errors.New("after a crash, or a restart of all nodes, a cluster first makes sure that no copy of it owns the tier")

// renewal is the controller's work on the marker; see ownership. Only Check uses it.
type renewal struct {
	at       time.Time     // when the last one that succeeded began
	quiet    time.Duration // how long listings have shown no other owner
	listedAt time.Time     // of the last check's listing; zero if that did not show this
	written  meta.Marker
	since    time.Time // when written was first listed
	failures int
}

func (t *Tier) period() time.Duration { return min(max(t.o.Interval, minPeriod), maxPeriod) }

// observe counts the time between two good listings. An outage would silence the original too. o may be nil.
func (r *renewal) observe(o *ownership) {
	last := r.listedAt
	r.listedAt = time.Time{}
	if o != nil && o.standing == unconfirmed {
		r.listedAt = o.at
		if !last.IsZero() {
			r.quiet += o.at.Sub(last)
		}
	}
}

// renewalDue reports whether this node should replace the marker: once a period, and for a node that has started.
func (t *Tier) renewalDue() bool {
	im := t.o.Image()
	if t.o.ReadOnly || !numbersMarkers(im) || !t.o.Controls() || t.ownership.Load().standing >= ahead {
		return false
	}
	for b := range im.Brokers() {
		if b.Epoch > im.Tier().Seen.Index {
			return true
		}
	}
	return time.Since(t.renewal.at) >= t.period()
}

// mayBeCopy reports whether an original of this cluster may hold a lease under the marker seen.
func (t *Tier) mayBeCopy(seen meta.Marker) bool {
	previous := t.o.Broker().PreviousEpoch
	switch {
	case t.wasOwner.Load() || seen.Number == 0:
		return false
	case !t.o.Alone || previous < 0:
		return true
	}
	// The copy of a running server can be stopped cleanly too, before it has waited for long enough.
	return seen.Index < previous && time.Since(time.UnixMilli(seen.TimeMs)) < quietPeriods*seen.Period()
}

// describeWait returns how long renew still waits for another owner, or nil. A node that is not the controller
// assumes that the controller has started with it.
func (t *Tier) describeWait() error {
	r, seen := &t.renewal, t.o.Image().Tier().Seen
	whole := (quietPeriods + leasePeriods) * seen.Period()
	if whole <= routineWait || !t.mayBeCopy(seen) {
		return nil
	}
	left := whole - r.quiet
	if !r.since.IsZero() {
		left = leasePeriods*seen.Period() - time.Since(r.since)
	}
	return fmt.Errorf("uploads and backups resume by themselves in about %v: %w", max(left, time.Second).Round(time.Second), errWaiting)
}

// Waiting reports whether the node waits to become an owner of a sound store. Only the controller knows for how
// long, so only it gives a reason.
func (t *Tier) Waiting() (waits bool, reason string) {
	err := t.waiting.get()
	if err != nil && t.o.Controls() {
		reason = err.Error()
	}
	return err != nil, reason
}

// renew replaces the marker. It reports false if it has to wait.
func (t *Tier) renew(ctx context.Context) (done bool, err error) {
	im, r := t.o.Image(), &t.renewal
	began, seen := time.Now(), im.Tier().Seen
	cautious := t.mayBeCopy(seen)
	switch {
	case seen.Number == 0 && im.Tier().Fork() != nil:
		return false, fmt.Errorf("the tier has a second history, so this cluster may be a copy: to make it the owner, %s", claimAdvice(im))
	case cautious && r.quiet < quietPeriods*seen.Period():
		return false, nil
	}
	next := im.Tier().Chosen
	if next == seen {
		next = newMarker(seen.Number+1, t.period())
		next.Index = int64(im.Index())
		if err := t.o.Ask(ctx, meta.AdvanceMarker{Marker: next}); err != nil || t.o.Image().Tier().Chosen != next {
			return false, err
		}
	}
	if !t.ownership.Load().markers.endWith(next) {
		if err := t.markers.putMarker(ctx, im.ClusterID(), next); err != nil {
			return false, fmt.Errorf("%w; if the store is full, free a little space there, since a node that has started deletes nothing until a marker is written", err)
		}
	}
	all, err := t.markers.listMarkers(ctx, im.ClusterID())
	if err != nil {
		return false, err
	}
	if !all.endWith(next) {
		return false, errors.New("a listing does not show it: the store must list every object that it has confirmed")
	}
	if r.written != next {
		r.written, r.since = next, time.Now()
	}
	if cautious && time.Since(r.since) < leasePeriods*seen.Period() {
		return false, nil
	}
	if err := t.o.Ask(ctx, meta.AdvanceMarker{Marker: next, Seen: true}); err != nil {
		return false, err
	}
	r.at = began
	return true, t.markers.deleteMarkers(ctx, all[1:])
}

// keepMarker renews the marker if that is due, and reports whether it has. A failure ends no lease, so
// that retention can empty a full store.
func (t *Tier) keepMarker(ctx context.Context) (done bool) {
	var err error
	if t.renewalDue() {
		done, err = t.renew(ctx)
	}
	if err == nil {
		t.renewal.failures = 0
	} else {
		t.renewal.failures++
		err = fmt.Errorf("the tier's marker cannot be replaced: %w", err)
	}
	routine := t.renewal.failures == 1 && t.wasOwner.Load()
	if ctx.Err() == nil && !routine && t.markerFault.set(err) {
		t.o.Logger.Error("no node that starts can upload to the tier", "error", err)
	}
	return done
}
