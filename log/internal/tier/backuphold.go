package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// backupHold keeps the tier from deleting what a backup needs. It is safe for concurrent use.
type backupHold struct {
	t *Tier

	reading wait.Lock // guards the rest
	readAt  time.Time
	name    BackupName
	image   *meta.Image
}

// start returns the offset below which no backup needs the objects of a tiered partition.
func (h *backupHold) start(ctx context.Context, s *meta.TierState) (int64, error) {
	im, err := h.oldest(ctx)
	if err != nil || im.Topic(s.Topic) == nil {
		return 0, err
	}
	if old := im.Topic(s.Topic).Tier(s.Index); old != nil && old.Generation == s.Generation {
		return old.Start, nil
	}
	return 0, nil
}

// allows reports whether no backup needs the objects of a purge.
func (h *backupHold) allows(ctx context.Context, p *meta.TierPurge) (bool, error) {
	im, err := h.oldest(ctx)
	if err != nil {
		return false, err
	}
	for old := range im.TierPurges() {
		if old.Topic == p.Topic && old.Generation == p.Generation {
			return true, nil
		}
	}
	return false, nil
}

// oldest returns metadata that is no newer than that of any backup, present or future. The empty
// image allows no deletion.
func (h *backupHold) oldest(ctx context.Context) (*meta.Image, error) {
	now := h.t.o.Image()
	if now.Feature(meta.FeatureVersion) < meta.RecoveryLevel {
		return now, nil
	}
	if !h.reading.Acquire(ctx) {
		return nil, ctx.Err()
	}
	defer h.reading.Release()
	if time.Since(h.readAt) >= h.t.o.Interval {
		if err := h.read(ctx, now); err != nil {
			return nil, fmt.Errorf("find what the oldest backup needs: %w", err)
		}
		h.readAt = time.Now()
	}
	if h.image == nil || predatesClaim(h.image, now) {
		return meta.NewImage(), nil
	}
	return h.image, nil
}

func (h *backupHold) read(ctx context.Context, now *meta.Image) error {
	b := h.t.backups()
	switch names, err := b.List(ctx); {
	case err != nil:
		return err
	case len(names) == 0 && backsUp(now): // the first may have made its cut
		h.name, h.image = BackupName{}, nil
	case len(names) == 0:
		h.name, h.image = BackupName{}, now
	case names[0] != h.name:
		m, err := b.Manifest(ctx, names[0])
		if errors.Is(err, fs.ErrNotExist) { // it has just expired, and the older image still holds
			return nil
		} else if err != nil {
			return err
		}
		h.name, h.image = m.BackupName, m.Image
	}
	return nil
}
