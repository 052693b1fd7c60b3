package tier

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// sweepIntervals is the time between sweeps, which list all objects: an hour by default.
const sweepIntervals = 60

// Manifests expire by age, and everything else follows from the oldest that is left:
//
//  1. A backup uses only its own objects and those of its predecessor. So an object is garbage if the
//     oldest manifest has at least its number, and does not need it.
//  2. A tiered partition's start never falls, and a purge is never undone. So what the oldest manifest
//     allows the tier to delete, all allow. A claim can break that order.

// expire deletes old manifests after each backup or change of the configs, and now and then.
func (d *backupDriver) expire(ctx context.Context) {
	t, im := d.t, d.t.o.Image()
	state := [...]int64{im.Backup().Number, im.BackupMs(meta.BackupInterval), im.BackupMs(meta.BackupRetention)}
	if state == d.expiredFor && time.Since(d.expiredAt) < deleteIntervals*t.o.Interval {
		return
	}
	d.expiredAt, d.expiredFor = time.Now(), state
	more, err := d.deleteManifests(ctx)
	if more {
		d.expiredAt = time.Time{}
	}
	t.reportDeletion(ctx, &t.backupHealth.expiry, err)
}

// deleteManifests works for about a tick, so that a shorter retention holds up no backup.
func (d *backupDriver) deleteManifests(ctx context.Context) (more bool, err error) {
	t, b := d.t, d.t.backups()
	names, err := b.List(ctx)
	if err != nil {
		return false, err
	}
	nowMs := t.o.RetentionTime().UnixMilli()
	if err := t.o.CatchUp(ctx); err != nil { // a deposed controller may have missed a longer retention
		return false, err
	}
	im := t.o.Image()
	if !d.current(im) {
		return false, nil
	}
	doomed := expiredBackups(names, im.Backup().Number, nowMs, im.BackupMs(meta.BackupRetention))
	if len(doomed) > 0 {
		if recent, err := d.claimIsRecent(ctx, names, nowMs, im.BackupMs(meta.BackupRetention)); recent || err != nil {
			return false, err
		}
	}
	if !backsUp(im) && im.BackupMs(meta.BackupRetention) == 0 {
		// The number of an unfinished backup is used up too, which makes its objects garbage.
		if !d.cleared {
			if err := t.o.Ask(ctx, meta.RecordBackup{Number: nextNumber(im, names)}); err != nil {
				return false, err
			}
		}
		doomed, d.cleared = names, true
		t.backupHealth.loss.set(nil)
	}
	t.backupHealth.leftover.set(checkLeftover(im, names[len(doomed):]))
	for began := time.Now(); len(doomed) > 0 && time.Since(began) < t.tick(); doomed = doomed[1:] {
		if err := t.store.delete(ctx, b.manifestKey(doomed[0])); err != nil {
			return false, err
		}
	}
	return len(doomed) > 0, nil
}

// claimIsRecent reports whether the last claim may be less than a retention ago. Until then no backup expires,
// so that a restore from the wrong one can be repeated. The claim's time is not recorded, but it precedes this
// driver, and every backup that knows of it.
func (d *backupDriver) claimIsRecent(ctx context.Context, names []BackupName, nowMs, retentionMs int64) (bool, error) {
	if d.began.Tier().Claimed == 0 || time.Since(d.beganAt).Milliseconds() >= retentionMs {
		return false, nil
	}
	for _, n := range slices.Backward(names) {
		if nowMs-n.TimeMs < retentionMs {
			continue
		}
		if m, err := d.t.backups().Manifest(ctx, n); !isLoss(err) {
			return err != nil || predatesClaim(m.Image, d.began), err
		}
	}
	return true, nil
}

// expiredBackups returns a prefix of names. It spares the newest, and the last that was committed:
// only that one is known to be readable. One from the future goes with its successor.
func expiredBackups(names []BackupName, committed, nowMs, retentionMs int64) (expired []BackupName) {
	for i, n := range names {
		switch {
		case n.Number >= min(committed, names[len(names)-1].Number):
			return expired
		case n.TimeMs > nowMs:
		case nowMs-n.TimeMs >= retentionMs:
			expired = names[:i+1]
		default:
			return expired
		}
	}
	return expired
}

// runSweeps deletes garbage now and then, if the oldest backup has changed, until ctx ends.
func (t *Tier) runSweeps(ctx context.Context) {
	var sweptAt time.Time
	for swept := int64(0); wait.For(ctx, t.o.Interval) == nil; {
		im := t.o.Image() // first, so that the listing has its backup
		// With a short retention, the garbage of an hour would outweigh the backups.
		pauseMs := min(sweepIntervals*t.o.Interval.Milliseconds(), im.BackupMs(meta.BackupRetention)/8)
		if !t.recognized.Load() || im.Backup().Number == swept || time.Since(sweptAt).Milliseconds() < pauseMs {
			continue
		}
		names, err := t.backups().List(ctx)
		oldest := im.Backup().Number
		if len(names) > 0 {
			oldest = names[0].Number
		}
		// If manifests have vanished, their objects stay until there is another backup.
		if err == nil && oldest != swept && (len(names) > 0 || im.Backup().TimeMs == 0) {
			if err = t.backups().sweep(ctx, oldest, names); err == nil {
				swept, sweptAt = oldest, time.Now()
			}
		}
		if !errors.Is(err, fs.ErrNotExist) { // or a manifest has just expired
			t.reportDeletion(ctx, &t.backupHealth.sweep, err)
		}
	}
}

// sweep deletes the objects up to the oldest number that no backup needs. It also reads the manifests
// with the next number, because no backup continues one that a deposed controller has written late.
func (b *Backups) sweep(ctx context.Context, oldest int64, names []BackupName) error {
	var kept []*Manifest
	for i, n := range names {
		if i > 0 && names[i-1].Number > oldest && n.Number > names[i-1].Number {
			break
		}
		m, err := b.Manifest(ctx, n)
		if err != nil {
			return err
		}
		kept = append(kept, m)
	}
	garbage, err := b.unneeded(ctx, oldest, kept)
	if err != nil {
		return err
	}
	dirs := slices.Collect(maps.Keys(garbage))
	return inParallel(len(dirs), backupRequests, func(i int) error {
		for _, o := range garbage[dirs[i]] {
			if err := b.store.delete(ctx, b.folder(dirs[i], o.number).key(o.Object)); err != nil {
				return err
			}
		}
		return nil
	})
}

// unneeded returns the objects up to the oldest number that are in no chain of kept. It spares all
// objects of a partition whose chain is broken, since the missing one may be brought back.
func (b *Backups) unneeded(ctx context.Context, oldest int64, kept []*Manifest) (backupListing, error) {
	upTo := oldest
	for _, m := range kept {
		upTo = m.Number
	}
	listed, err := b.list(ctx, b.dir(), upTo)
	if err != nil {
		return nil, err
	}
	needed := map[uint64]bool{}
	for _, m := range kept {
		for ref, c := range m.Chains {
			objects, err := b.follow(ref, c, listed)
			if err != nil {
				delete(listed, b.chainDir(ref))
			}
			for _, o := range objects {
				needed[o.ID] = true
			}
		}
	}
	for dir, objects := range listed {
		listed[dir] = slices.DeleteFunc(objects, func(o backupObject) bool { return o.number > oldest || needed[o.ID] })
	}
	return listed, nil
}

func (t *Tier) reportDeletion(ctx context.Context, f *fault, err error) {
	if ctx.Err() != nil || t.o.Image().Backup().Number == 0 {
		return
	}
	if err != nil {
		err = fmt.Errorf("expired backups are not deleted: %w", err)
	}
	if f.set(err) {
		t.o.Logger.Warn("cannot delete from the tier; still trying", "error", err)
	}
}
