package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// AwaitSilence fails if a cluster replaces its marker within three of its periods. It only reads.
func AwaitSilence(ctx context.Context, store Store, cluster meta.ID) error {
	s := &meteredStore{store: store}
	first, text, err := s.lastMarker(ctx, cluster)
	if err != nil {
		return err
	}
	for range quietPeriods {
		if err := wait.For(ctx, text.period()); err != nil {
			return err
		}
		all, text, err := s.lastMarker(ctx, cluster)
		if err != nil {
			return err
		}
		if all.highest().number > first.highest().number {
			return fmt.Errorf("a running cluster owns %s, and wrote its marker %s: stop it, or pass --tier-read-only for a drill", store, text)
		}
	}
	return nil
}

// Claim writes a marker far above all others, and returns it for meta.ClaimTier once no earlier owner can
// write any more. If that is never committed, no cluster owns the tier until the next claim.
func Claim(ctx context.Context, store Store, im *meta.Image) (meta.Marker, error) {
	return (&meteredStore{store: store, retries: restoreRetries}).claim(ctx, im, cmp.Or(im.Tier().Seen.Period(), maxPeriod))
}

// claim waits by the last owner's period, or by period if no marker states one.
func (s *meteredStore) claim(ctx context.Context, im *meta.Image, period time.Duration) (m meta.Marker, err error) {
	all, text, err := s.lastMarker(ctx, im.ClusterID())
	if err != nil {
		return m, err
	}
	claims := max(all.highest().number, im.Tier().Chosen.Number) / meta.ClaimStep
	m = newMarker((claims+1)*meta.ClaimStep, max(cmp.Or(text.period(), period), minPeriod))
	if err := s.putMarker(ctx, im.ClusterID(), m); err != nil {
		return m, err
	}
	// An older program stops only once the first marker is gone.
	if err := s.deleteMarkers(ctx, all); err != nil {
		return m, err
	}
	if err := wait.For(ctx, quietPeriods*m.Period()); err != nil {
		return m, err
	}
	if all, err = s.listMarkers(ctx, im.ClusterID()); err == nil && !all.endWith(m) {
		err = fmt.Errorf("%s was claimed again meanwhile", s.store)
	}
	return m, err
}

// lastMarker lists the markers and reads the highest, which its owner may replace in between.
func (s *meteredStore) lastMarker(ctx context.Context, cluster meta.ID) (all markers, text markerText, err error) {
	for range 5 {
		if all, err = s.listMarkers(ctx, cluster); err == nil {
			text, err = s.readMarker(ctx, all.highest())
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return all, text, err
}

// Claim makes this running cluster the owner, or with dryRun only plans that. It adopts objects if it is
// given adopt. It uploads records again whose objects are missing at the end of a chain.
func (t *Tier) Claim(ctx context.Context, adopt LastBatch, start LogStart, dryRun bool) (*ClaimPlan, error) {
	if err := t.o.CatchUp(ctx); err != nil {
		return nil, err
	}
	im := t.o.Image()
	switch {
	case !numbersMarkers(im):
		return nil, fmt.Errorf(`a tier has no owner at this feature level: run "millrace cluster finalize %d" first`, meta.RecoveryLevel)
	case t.o.Store == nil || im.Tier() == nil:
		return nil, fmt.Errorf(`node %d has no tier: start every node with --tier, and see "millrace cluster info" if they have it`, t.o.NodeID)
	case t.o.ReadOnly && !dryRun:
		return nil, fmt.Errorf("node %d has --tier-read-only: start every node without it first", t.o.NodeID)
	}
	plan, err := planClaim(ctx, t.store, im, adopt, start)
	if err != nil {
		return nil, err
	}
	plan.Wait = cmp.Or(plan.Wait, quietPeriods*t.period())
	if dryRun {
		return plan, nil
	}
	if plan, err = t.takeOver(ctx, im, adopt, start); err != nil {
		return nil, fmt.Errorf("%w; the claim is unfinished, so run it again on the one cluster that is to own the tier", err)
	}
	return plan, nil
}

func (t *Tier) takeOver(ctx context.Context, im *meta.Image, adopt LastBatch, start LogStart) (*ClaimPlan, error) {
	if adopt != nil { // a log must not grow after it has been compared
		if err := t.o.Ask(ctx, meta.DisownTier{Claimed: im.Tier().Claimed}); err != nil {
			return nil, err
		}
	}
	m, err := t.markers.claim(ctx, im, t.period())
	if err != nil {
		return nil, err
	}
	im = t.o.Image()
	plan, err := planClaim(ctx, t.store, im, adopt, start) // the last owner may have uploaded more
	if err != nil {
		return nil, err
	}
	m.Index = int64(im.Index())
	return plan, t.o.Ask(ctx, meta.ClaimTier{Marker: m, Adopted: plan.Adopted, Shortened: plan.shortened})
}
