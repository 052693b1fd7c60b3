package tier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// leasePeriods is how long a listing lets a node write and delete.
	leasePeriods = 2
	// quietPeriods is how long a cluster waits for the sign of another owner.
	quietPeriods = 3

	claimWarning = "a claim ends the present owner's uploads and backups, and lets this cluster delete its history"
)

var errNotOwner = errors.New(`this cluster is not known to own the tier: see "millrace cluster info"`)

// standing is how the store's markers relate to a node's metadata.
type standing uint8

const (
	unconfirmed standing = iota // the highest marker may be this cluster's, or its original's
	owned
	ahead  // another cluster has written a marker
	behind // the store was restored, or is another one
)

// ownership is what a node has learned from its latest listing of the markers. It is immutable.
//
// A fixed marker proves the right store, but every copy of a cluster knows it, and would delete what the
// original needs. A lock would need conditional writes. So the owner keeps replacing its marker, and a copy
// is left with an old name. Below meta.RecoveryLevel the first marker stays, and every copy owns the tier.
//
//  1. A marker is committed before it is written, so the store is never ahead of its owner.
//  2. It counts as seen once a later listing has it alone at the highest number. Of two clusters that
//     write the same number, at most one sees that.
//  3. A node writes and deletes only for leasePeriods from the start of a listing that ends with its
//     cluster's marker,
//  4. and only if a marker was seen that was chosen after the node started, which no original can know.
//  5. A controller that has not been the owner writes no marker for quietPeriods, so a running original wins.
//  6. Its first marker, or a claim's, counts only once the leases of an earlier owner have ended.
type ownership struct {
	standing
	markers markers
	record  *meta.Tier // from the metadata after the listing
	at      time.Time  // when the listing began
}

// leased reports whether the listing still lets the node write.
func (o *ownership) leased() bool {
	return o.standing == owned && (o.record.Seen.Number == 0 || time.Since(o.at) < leasePeriods*o.record.Seen.Period())
}

// Refusal returns why tiered topics take no writes, or nil. Their offsets may be taken in the tier.
func (t *Tier) Refusal() error {
	im, o := t.o.Image(), t.ownership.Load()
	copied := o.standing == ahead && !t.wasOwner.Load() && o.record.Claimed == im.Tier().Claimed
	if t.o.ReadOnly || !copied && !im.Tier().Disowned {
		return nil
	}
	return fmt.Errorf("tiered topics take no writes, since another cluster owns the tier: if this one replaces it, %s; otherwise start it with --tier-read-only", claimAdvice(im))
}

// permit fails unless the node may write to the store, or delete from it. It renews a lease that has ended.
func (t *Tier) permit(ctx context.Context, deletion bool) (err error) {
	o := t.ownership.Load()
	if o.standing == owned && !o.leased() {
		if o, err = t.look(ctx); err != nil {
			return err
		}
	}
	switch {
	case o.standing != owned || t.o.ReadOnly:
		return errNotOwner
	case !o.leased():
		return fmt.Errorf("a listing of the tier takes more than %v: check the store, or raise log.retention.check.interval.ms", leasePeriods*o.record.Seen.Period())
	case deletion && t.o.Image().Tier().Fork() != nil:
		return errForked
	}
	return nil
}

// look lists the markers, and updates the node's ownership.
func (t *Tier) look(ctx context.Context) (o *ownership, err error) {
	before := t.o.Image()
	o = &ownership{at: time.Now()}
	if o.markers, err = t.markers.listMarkers(ctx, before.ClusterID()); err != nil {
		return nil, err
	}
	if o.markers.aheadOf(t.o.Image().Tier()) {
		if err := t.o.CatchUp(ctx); err != nil {
			return nil, fmt.Errorf("compare its marker with the controller's metadata: %w", err)
		}
	}
	im := t.o.Image()
	o.record = im.Tier()
	switch {
	case o.markers.behind(before.Tier()):
		o.standing = behind
	case o.markers.aheadOf(o.record) || o.record.Disowned:
		o.standing = ahead
	case !numbersMarkers(im) || o.record.Seen.Index >= t.o.Broker().Epoch:
		o.standing = owned
		t.wasOwner.Store(true)
	}
	for {
		if last := t.ownership.Load(); last.at.After(o.at) || t.ownership.CompareAndSwap(last, o) {
			return o, nil
		}
	}
}

// describe returns the fault of a store that is ahead or behind.
func (t *Tier) describe(ctx context.Context, o *ownership) error {
	im := t.o.Image()
	switch {
	case !o.markers.identify(o.record):
		return t.markers.wrongStore(im)
	case o.standing == behind:
		return fmt.Errorf("%s is behind this cluster, as if it was restored, so no record is uploaded or leaves the disks: give every node the current store, or, to continue with this one, %s",
			t.o.Store, claimAdvice(im))
	}
	text, _ := t.markers.readMarker(ctx, o.markers.highest()) // its owner may have replaced it
	if t.o.ReadOnly {
		return fmt.Errorf("%s is ahead of this cluster (the last marker was written %s), which is expected in a drill and needs no action; "+
			"only if this cluster is to replace the owner, start it without --tier-read-only, and %s: %s", t.o.Store, text, claimAdvice(im), claimWarning)
	}
	effect, remedy := "only reads it", claimAdvice(im)+" ("+claimWarning+")"
	if t.Refusal() != nil {
		effect += ", and refuses writes to tiered topics"
		remedy += "; otherwise start it with --tier-read-only"
	}
	return fmt.Errorf("%s is ahead of this cluster, which is a copy or was replaced (the last marker was written %s), so it %s: to make it the owner, %s",
		t.o.Store, text, effect, remedy)
}

func claimAdvice(im *meta.Image) string {
	if !numbersMarkers(im) {
		return fmt.Sprintf(`run "millrace cluster finalize %d" and then "millrace cluster claim-tier"`, meta.RecoveryLevel)
	}
	return `run "millrace cluster claim-tier"`
}
