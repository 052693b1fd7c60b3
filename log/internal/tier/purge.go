package tier

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// purgeIntervals is the time between the two passes of a purge: an hour by default. The second finds
// what a deposed leader was still uploading during the first.
const purgeIntervals = 60

// runPurges deletes the objects of topics that are deleted or no longer tiered, while this node is
// the controller. A prefix is never deleted merely because the metadata does not know it.
func (t *Tier) runPurges(ctx context.Context) {
	emptied := map[string]time.Time{} // by prefix
	for wait.For(ctx, t.o.Interval) == nil {
		var err error
		if !t.o.Controls() {
			clear(emptied)
		} else if t.recognized.Load() {
			err = t.purge(ctx, emptied)
		}
		if ctx.Err() == nil && t.purgeFault.set(err) {
			t.o.Logger.Warn("cannot delete objects from the tier; still trying", "error", err)
		}
	}
}

func (t *Tier) purge(ctx context.Context, emptied map[string]time.Time) error {
	im := t.o.Image()
	if im.Tier().Fork() != nil {
		return t.reviewFork(ctx, im)
	}
	for p := range im.TierPurges() {
		prefix := topicPrefix(im.ClusterID(), p.Topic, p.Generation)
		first, second := emptied[prefix]
		if second && time.Since(first) < purgeIntervals*t.o.Interval {
			continue
		}
		if allowed, err := t.backupHold.allows(ctx, p); err != nil {
			return fmt.Errorf("it cannot delete the objects below %s: %w", t.store.name(prefix), err)
		} else if !allowed {
			continue
		}
		if err := t.empty(ctx, prefix); err != nil {
			return fmt.Errorf("it cannot delete the objects below %s: %w", t.store.name(prefix), err)
		}
		if !second {
			emptied[prefix] = time.Now()
		} else if t.o.Ask(ctx, meta.ProposeRecords{Records: []meta.Record{&meta.TierPurge{Topic: p.Topic, Generation: p.Generation, Done: true}}}) == nil {
			delete(emptied, prefix)
		}
	}
	return nil
}

func (t *Tier) empty(ctx context.Context, prefix string) error {
	var keys []string
	if err := t.store.list(ctx, prefix, func(key string, _ int64) { keys = append(keys, key) }); err != nil {
		return err
	}
	for _, key := range keys {
		if err := t.store.delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}
