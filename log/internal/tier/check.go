package tier

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// overduePeriods is longer than all the waits of a controller that starts.
const overduePeriods = 10

// watchStore checks the store once a period, when the marker changes, and at each tick until the node can upload.
func (t *Tier) watchStore(ctx context.Context) {
	for checked := time.Now(); wait.For(ctx, t.tick()) == nil; {
		o := t.ownership.Load()
		settled := t.verified.Load() || o.standing == ahead || t.o.ReadOnly && t.up.Load()
		if !settled || o.record != t.o.Image().Tier() || time.Since(checked) >= t.period() || t.renewalDue() {
			checked = time.Now()
			t.Check(ctx)
		}
	}
}

// Check tests the store, and records it as the cluster's tier if that has none. Fault returns the
// outcome, unless ctx ends first. Run calls it, so others may do so only before Run.
func (t *Tier) Check(ctx context.Context) {
	im := t.o.Image()
	unused := t.o.ReadOnly && (t.o.Store == nil || im.Tier() == nil)
	if unused || im.Feature(meta.FeatureVersion) < meta.TierLevel || t.o.Store == nil && !hasObjects(im) {
		t.fault.set(nil)
		return
	}
	owner, err := t.check(ctx, im)
	if ctx.Err() != nil {
		return
	}
	t.recognized.Store(owner)
	wasVerified := t.verified.Swap(owner && err == nil)
	var waiting error
	if err == nil && !owner && !t.o.ReadOnly {
		waiting = t.describeWait()
	}
	t.waiting.set(waiting)
	wasUp := t.up.Swap(err == nil)
	switch {
	case err != nil:
		t.reportStore(err)
		return
	case owner && !wasVerified:
		t.o.Logger.Info("the tier is ready", "tier", t.o.Store.String())
	case !owner && !wasUp && !t.o.ReadOnly:
		t.o.Logger.Info("the tier can be read; uploads wait until it is certain that no other cluster owns it", "tier", t.o.Store.String())
	}
	t.fault.set(nil)
}

// mismatch is the fault of a store that answers, but is ahead or behind.
type mismatch struct{ error }

func isMismatch(err error) bool { return errors.As(err, new(mismatch)) }

func (t *Tier) reportStore(err error) {
	message := "this cluster does not own the tier, so it neither uploads nor deletes there"
	if !isMismatch(err) {
		message = "the tier is out of service, so tiered topics grow on the disks, and their old records cannot be read"
		err = fmt.Errorf("it cannot use the tier: %w", err)
	}
	changed := isMismatch(t.fault.get()) != isMismatch(err)
	if t.fault.set(err) || changed {
		t.o.Logger.Error(message, "error", err)
	}
}

func hasObjects(im *meta.Image) bool {
	if im.Tier() == nil {
		return false
	}
	for range im.TierPurges() {
		return true
	}
	for t := range im.Topics() {
		if t.Tiered() {
			return true
		}
	}
	return false
}

func (t *Tier) check(ctx context.Context, im *meta.Image) (owner bool, err error) {
	if im.Tier() == nil {
		if err := t.create(ctx, im.ClusterID()); err != nil {
			return false, err
		}
	}
	o, err := t.look(ctx)
	t.renewal.observe(o)
	if err == nil && t.keepMarker(ctx) {
		o, err = t.look(ctx)
	}
	switch {
	case err != nil:
		return false, err
	case o.standing >= ahead:
		return false, mismatch{t.describe(ctx, o)}
	case t.o.ReadOnly:
		return false, nil
	case o.standing == unconfirmed:
		return false, t.overdue(o)
	case t.verified.Load():
		return true, nil
	}
	return true, t.probe(ctx, im.ClusterID())
}

// overdue returns why a node waits in vain for its first marker, or nil while that may come.
func (t *Tier) overdue(o *ownership) error {
	if err := t.markerFault.get(); err != nil {
		return err
	}
	if t.o.Controls() || t.renewal.quiet < overduePeriods*max(t.period(), o.record.Seen.Period()) {
		return nil
	}
	return errors.New("the controller has written no marker since this node started: give every node the same --tier, and none --tier-read-only")
}

// create writes the first marker. A node that uploaded to another store would evict records that no other can read.
func (t *Tier) create(ctx context.Context, cluster meta.ID) error {
	if err := t.probe(ctx, cluster); err != nil {
		return err
	}
	if t.marker.IsZero() {
		rand.Read(t.marker[:])
	}
	key := markerKey(cluster, 0, t.marker)
	if err := t.markers.putText(ctx, key, firstMarkerText); err != nil {
		return err
	}
	if err := t.o.Ask(ctx, meta.RecordTier{ID: t.marker}); err != nil {
		return fmt.Errorf("record it in the metadata: %w", err)
	}
	if t.o.Image().Tier().ID != t.marker { // another node was first
		_ = t.markers.delete(ctx, key)
	}
	return nil
}

// probe tries all the rights that the node needs.
func (t *Tier) probe(ctx context.Context, cluster meta.ID) error {
	const text = "probe"
	key := fmt.Sprintf("%sprobe-%d", markerDir(cluster), t.o.NodeID)
	if err := t.markers.putText(ctx, key, text); err != nil {
		return err
	}
	if err := t.markers.readAt(ctx, key, make([]byte, len(text)-1), 1); err != nil {
		return err
	}
	if err := t.markers.list(ctx, markerDir(cluster), func(string, int64) {}); err != nil {
		return err
	}
	return t.markers.delete(ctx, key)
}
