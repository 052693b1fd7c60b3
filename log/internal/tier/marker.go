package tier

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// A node that uploaded to the wrong bucket would evict records that no other node can read. So the
// first node writes a marker object, whose random name the metadata keeps, and no node writes or
// deletes in a store without it.

const markerText = "Millrace recognizes its tier by the name of this object. Do not delete it.\n"

func markerDir(im *meta.Image) string { return fmt.Sprintf("%x/marker/", [16]byte(im.ClusterID())) }

func markerKey(im *meta.Image, id meta.ID) string { return fmt.Sprintf("%s%x", markerDir(im), id[:]) }

// watchStore checks the store once a minute, and at each tick until it passes.
func (t *Tier) watchStore(ctx context.Context) {
	for checked := time.Now(); wait.For(ctx, t.tick()) == nil; {
		if !t.verified.Load() || time.Since(checked) >= min(t.o.Interval, time.Minute) {
			t.Check(ctx)
			checked = time.Now()
		}
	}
}

// Check tests the store, and records it as the cluster's tier if that has none. Fault returns the
// outcome, unless ctx ends first. Run calls it, so others may do so only before Run.
func (t *Tier) Check(ctx context.Context) {
	im := t.o.Image()
	if t.o.ReadOnly || im.Feature(meta.FeatureVersion) < meta.TierLevel || t.o.Store == nil && !hasObjects(im) {
		t.fault.set(nil)
		return
	}
	err := t.check(ctx, im)
	if ctx.Err() != nil {
		return
	}
	was := t.verified.Swap(err == nil)
	if err != nil {
		err = fmt.Errorf("it cannot use the tier: %w", err)
	} else if !was {
		t.o.Logger.Info("the tier is ready", "tier", t.o.Store.String())
	}
	if t.fault.set(err) {
		t.o.Logger.Error("the tier is out of service, so tiered topics grow on the disks, and their old records cannot be read", "error", err)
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

func (t *Tier) check(ctx context.Context, im *meta.Image) error {
	if im.Tier() != nil {
		if err := t.recognize(ctx, im); err != nil || t.verified.Load() {
			return err
		}
		return t.probe(ctx, im)
	}
	if err := t.probe(ctx, im); err != nil {
		return err
	}
	if t.marker.IsZero() {
		rand.Read(t.marker[:])
	}
	if err := t.store.putText(ctx, markerKey(im, t.marker), markerText); err != nil {
		return err
	}
	if err := t.o.Ask(ctx, meta.RecordTier{ID: t.marker}); err != nil {
		return fmt.Errorf("record it in the metadata: %w", err)
	}
	if im = t.o.Image(); im.Tier().ID != t.marker { // another node was first
		_ = t.store.delete(ctx, markerKey(im, t.marker))
	}
	return t.recognize(ctx, im)
}

func (t *Tier) recognize(ctx context.Context, im *meta.Image) error {
	err := t.store.findMarker(ctx, im)
	t.recognized.Store(err == nil)
	return err
}

// probe tries all the rights that the node needs.
func (t *Tier) probe(ctx context.Context, im *meta.Image) error {
	const text = "probe"
	key := fmt.Sprintf("%sprobe-%d", markerDir(im), t.o.NodeID)
	if err := t.store.putText(ctx, key, text); err != nil {
		return err
	}
	if err := t.store.readAt(ctx, key, make([]byte, len(text)-1), 1); err != nil {
		return err
	}
	if err := t.store.list(ctx, markerDir(im), func(string, int64) {}); err != nil {
		return err
	}
	return t.store.delete(ctx, key)
}

// findMarker fails unless the store is the tier that im has recorded.
func (s *meteredStore) findMarker(ctx context.Context, im *meta.Image) error {
	marker, found := markerKey(im, im.Tier().ID), false
	if err := s.list(ctx, markerDir(im), func(key string, _ int64) { found = found || key == marker }); err != nil || found {
		return err
	}
	return fmt.Errorf("%s is not this cluster's tier: give every node the same --tier as before, or, if this store replaces that one, create the empty object %s",
		s.store, s.name(marker))
}

func (s *meteredStore) putText(ctx context.Context, key, text string) error {
	return s.put(ctx, key, int64(len(text)), crc32.Checksum([]byte(text), segment.Castagnoli), func() io.Reader { return strings.NewReader(text) })
}
