package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// routineFailures is how many attempts in a row may fail without a warning, as in any fail-over.
const routineFailures = 3

// backupDriver takes backups while the node is the controller. It reads the last one from the store
// each time, so a new controller needs nothing from the old.
type backupDriver struct {
	t       *Tier
	began   *meta.Image // the metadata at its start
	beganAt time.Time

	failures   int
	warned     bool // the log says that backups have stopped
	retryAt    time.Time
	scrubbedAt time.Time
	// broken has the chains that must start anew. While it is not nil, a backup is due.
	broken map[meta.PartitionRef]error
	// expiredAt is when backups last expired, and expiredFor the state in which they did.
	expiredAt  time.Time
	expiredFor [3]int64
	cleared    bool // it has recorded that there is no backup
}

// runBackups does the controller's work on backups, and interrupts it when the node is deposed or
// its driver is no longer current.
func (t *Tier) runBackups(ctx context.Context) {
	defer t.backupNode.abandon()
	for wait.For(ctx, t.tick()) == nil {
		if im := t.o.Image(); !t.o.Controls() || im.Tier() == nil || im.Feature(meta.FeatureVersion) < meta.RecoveryLevel {
			continue
		}
		d := &backupDriver{t: t, began: t.o.Image(), beganAt: time.Now()}
		t.backupHealth.reset(time.Now().UnixMilli())
		term, end := context.WithCancel(ctx)
		var work sync.WaitGroup
		work.Go(func() { d.run(term) })
		work.Go(func() { t.runSweeps(term) })
		for ctx.Err() == nil && t.o.Controls() && d.current(t.o.Image()) {
			_ = wait.For(ctx, t.tick())
		}
		end()
		work.Wait()
		t.backupHealth.reset(0)
	}
}

func backsUp(im *meta.Image) bool { return im.BackupMs(meta.BackupInterval) > 0 }

// current reports that backups have not been switched on or off, nor the tier claimed, since d began.
func (d *backupDriver) current(im *meta.Image) bool {
	return backsUp(im) == backsUp(d.began) && !predatesClaim(d.began, im)
}

func (d *backupDriver) run(ctx context.Context) {
	t := d.t
	for ctx.Err() == nil {
		if t.recognized.Load() {
			d.scrub(ctx)
		}
		if d.untilDue() <= 0 {
			d.note(ctx, d.backUp(ctx))
		}
		if t.recognized.Load() {
			d.expire(ctx)
		}
		_ = wait.For(ctx, max(d.untilDue(), t.tick()/10))
	}
}

// untilDue returns the time until the next attempt, but at most a tick.
func (d *backupDriver) untilDue() time.Duration {
	im, tick := d.t.o.Image(), d.t.tick()
	if !d.current(im) || !backsUp(im) {
		return tick
	}
	ageMs := time.Since(time.UnixMilli(im.Backup().TimeMs)).Abs().Milliseconds() // a clock may have been ahead
	left := time.Duration(min(im.BackupMs(meta.BackupInterval)-ageMs, 1000)) * time.Millisecond
	if d.broken != nil || im.Backup().TimeMs == 0 {
		left = 0
	}
	return min(max(left, time.Until(d.retryAt)), tick)
}

// note records the outcome of an attempt.
func (d *backupDriver) note(ctx context.Context, err error) {
	t := d.t
	if ctx.Err() != nil {
		return
	}
	t.backupHealth.failure.set(err)
	if err == nil {
		if d.warned { // at the same level, so that a log has both messages or neither
			t.o.Logger.Warn("backups have resumed")
		}
		d.failures, d.broken = 0, nil
		d.warned = false
		return
	}
	if errors.Is(err, errWaiting) && !d.warned {
		d.warned = true
		t.o.Logger.Warn("backups wait", "reason", err)
	}
	if errors.Is(err, errWaiting) || errors.Is(err, errUnconfirmed) { // no request was sent, so there is no need to back off
		d.failures, d.retryAt = 0, time.Now().Add(t.tick())
		return
	}
	longest := time.Duration(min(t.o.Image().BackupMs(meta.BackupInterval), 60_000)) * time.Millisecond
	d.retryAt = time.Now().Add(wait.Backoff{First: t.tick(), Max: max(longest, t.tick())}.Delay(d.failures))
	if d.failures == routineFailures {
		d.warned = true
		t.o.Logger.Warn("backups fail; still trying", "error", err)
	}
	d.failures++
}

func (d *backupDriver) backUp(ctx context.Context) error {
	t, b := d.t, d.t.backups()
	if err := t.checkWritable(); err != nil {
		return fmt.Errorf("node %d: %w", t.o.NodeID, err)
	}
	names, err := b.List(ctx)
	if err != nil {
		return fmt.Errorf("list the backups: %w", err)
	}
	base, err := d.base(ctx, names)
	if err != nil {
		return err
	}
	m, err := t.attemptBackup(ctx, nextNumber(t.o.Image(), names), base)
	if err != nil {
		return err
	}
	if !d.current(t.o.Image()) {
		return errAbandoned
	}
	key := b.manifestKey(m.BackupName)
	if err := t.store.putText(ctx, key, string(m.encode())); err != nil {
		return fmt.Errorf("write the manifest %s: %w", t.store.name(key), err)
	}
	if _, err := b.Manifest(ctx, m.BackupName); err != nil { // a store may confirm what it has not kept
		if isLoss(err) {
			_ = t.store.delete(ctx, key)
		}
		return err
	}
	return t.o.Ask(ctx, meta.RecordBackup(m.BackupName))
}

// nextNumber returns a number above all in the store, which is ahead of the metadata after a restore.
func nextNumber(im *meta.Image, names []BackupName) int64 {
	if len(names) == 0 {
		return im.Backup().Number + 1
	}
	return max(im.Backup().Number, names[len(names)-1].Number) + 1
}

// base returns the chains that the next backup continues. They must be those of the newest manifest,
// since an object that one backup has dropped becomes garbage.
func (d *backupDriver) base(ctx context.Context, names []BackupName) (map[meta.PartitionRef]BackupChain, error) {
	if len(names) == 0 {
		return nil, nil
	}
	m, err := d.t.backups().Manifest(ctx, names[len(names)-1])
	switch {
	case isLoss(err):
		d.lost(err)
		return nil, nil
	case err != nil:
		return nil, err
	case predatesClaim(m.Image, d.began): // it may be of another history
		return nil, nil
	}
	for ref := range d.broken {
		delete(m.Chains, ref)
	}
	return m.Chains, nil
}

func predatesClaim(old, now *meta.Image) bool { return old.Tier().Claimed != now.Tier().Claimed }

// scrub compares the newest backup with a listing, once per ScrubInterval.
func (d *backupDriver) scrub(ctx context.Context) {
	t, b := d.t, d.t.backups()
	newest := t.o.Image().Backup()
	if time.Since(d.scrubbedAt) < t.o.ScrubInterval || newest.TimeMs == 0 {
		return
	}
	m, err := d.newest(ctx, BackupName{newest.Number, newest.TimeMs})
	missing := map[meta.PartitionRef]error{}
	if err == nil {
		missing, err = b.Missing(ctx, m)
	}
	if err != nil && !isLoss(err) {
		d.scrubbedAt = time.Now().Add(t.o.Interval - t.o.ScrubInterval)
		return
	}
	d.scrubbedAt = time.Now()
	for _, err = range missing {
		break
	}
	t.backupHealth.loss.set(nil)
	if err != nil {
		d.broken = missing
		d.lost(err)
	}
}

// newest reads the manifest that the metadata names, unless the store has a later one.
func (d *backupDriver) newest(ctx context.Context, committed BackupName) (*Manifest, error) {
	names, err := d.t.backups().List(ctx)
	if err != nil {
		return nil, err
	}
	return d.t.backups().Manifest(ctx, slices.MaxFunc(append(names, committed), BackupName.compare))
}

// lost reports a missing or damaged part of the newest backup, until the next scrub.
func (d *backupDriver) lost(err error) {
	err = fmt.Errorf("backups from before %s UTC may be incomplete, and the next uploads what they lack: check that no lifecycle rule or other program changes the store: %w",
		time.Now().UTC().Format(time.DateTime), err)
	if d.t.backupHealth.loss.set(err) {
		d.t.o.Logger.Error("a backup is damaged", "error", err)
	}
}
