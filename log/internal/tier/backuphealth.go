package tier

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

var errUnconfirmed = errors.New("it has just started, and is making sure that this cluster owns the tier")

// BackupFault is an error that can be sent to another node. Topic is the one that Text names, if any.
type BackupFault struct{ Topic, Text string }

func (f *BackupFault) Error() string { return f.Text }

// BackupHealth is what only the controller knows of backups.
type BackupHealth struct {
	// Running is how long it has been taking them.
	Running time.Duration
	// Failure is that of the last attempt. Faults are what is wrong with the backups that exist.
	Failure *BackupFault
	Faults  []BackupFault
}

type backupHealth struct {
	sinceMs                                atomic.Int64 // 0 unless the node is the controller
	failure, loss, expiry, sweep, leftover fault
}

func (h *backupHealth) reset(sinceMs int64) {
	h.sinceMs.Store(sinceMs)
	for _, f := range []*fault{&h.failure, &h.loss, &h.expiry, &h.sweep, &h.leftover} {
		f.set(nil)
	}
}

// BackupHealth returns the zero value unless the node takes backups as the controller. It does no I/O.
func (t *Tier) BackupHealth() (health BackupHealth) {
	h := &t.backupHealth
	sinceMs := h.sinceMs.Load()
	if sinceMs == 0 {
		return health
	}
	health.Running, health.Failure = time.Since(time.UnixMilli(sinceMs)), asBackupFault(h.failure.get())
	for _, err := range []error{t.predecessor.get(), h.loss.get(), cmp.Or(h.expiry.get(), h.sweep.get()), h.leftover.get()} {
		if err != nil {
			health.Faults = append(health.Faults, *asBackupFault(err))
		}
	}
	return health
}

// checkLeftover fails if a backup that will never be replaced holds up the tier's deletions.
func checkLeftover(im *meta.Image, kept []BackupName) error {
	if backsUp(im) || len(kept) == 0 || time.Now().UnixMilli()-kept[0].TimeMs < im.BackupMs(meta.BackupRetention) || !hasObjects(im) {
		return nil
	}
	return fmt.Errorf(`backups are off, and the last one keeps the tier from deleting: set %s again, or delete it with "millrace config set broker %s=0"`,
		meta.BackupInterval, meta.BackupRetention)
}

// checkWritable returns why the node cannot write to the store, or nil.
func (t *Tier) checkWritable() error {
	switch {
	case t.o.Store == nil:
		return errNoStore
	case t.o.ReadOnly:
		return errors.New("it was started with --tier-read-only")
	case !t.verified.Load():
		return cmp.Or(t.fault.get(), t.waiting.get(), errUnconfirmed)
	}
	return nil
}

func asBackupFault(err error) *BackupFault {
	if err == nil {
		return nil
	}
	f := &BackupFault{Text: err.Error()}
	if cause, ok := errors.AsType[*BackupFault](err); ok {
		f.Topic = cause.Topic
	}
	return f
}

// fault adds the partition to an error, which may be nil.
func (s Source) fault(err error) error {
	if err == nil {
		return nil
	}
	return &BackupFault{s.Topic, fmt.Sprintf("%s/%d: %v", s.Topic, s.Partition.Index, err)}
}

func partitionFault(im *meta.Image, ref meta.PartitionRef, err error) error {
	return Source{Partition: ref, Topic: im.Topic(ref.Topic).Name}.fault(err)
}
