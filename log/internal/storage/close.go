package storage

import (
	"errors"
	"fmt"
	"slices"
)

// Close makes everything durable, writes a checkpoint and closes the files. On a disk
// that has failed it only closes them, and is ErrFailed: nobody knows what is durable.
// It may be called twice; the second time there is nothing to say.
func (l *Log) Close() error {
	l.lockAll()
	err := l.close(true)
	l.unlockAll()
	l.compactor.wait()
	if errors.Is(err, errTold) {
		return nil
	}
	return l.wrapError("close", err)
}

// abandon closes the files of a log whose directory is going away. Who calls it has the
// journal release the log.
func (l *Log) abandon() {
	l.lockAll()
	if j := l.disk.journal; j != nil {
		l.commit.holdJournal(j)
	}
	_ = l.close(false)
	l.unlockAll()
	l.compactor.wait()
}

// wait waits until nobody compacts a log that is closed.
func (lc *compactor) wait() {
	lc.log.cleaning.lock()
	lc.log.cleaning.unlock()
}

// errTold is what close returns the second time.
var errTold = errors.New("closed before")

// close needs keeping, writing and syncing.
func (l *Log) close(save bool) (err error) {
	l.mu.Lock()
	was := l.broken
	l.mu.Unlock()
	if errors.Is(was, ErrClosed) {
		return errTold
	}
	if save && l.disk.Err() == nil { // what the journal has is to be here, even of a damaged log
		err = l.commit.syncNow()
	}
	if save && err == nil {
		err = l.disk.Err()
	}
	if save && err == nil && was == nil && l.disk.Err() == nil {
		l.commit.announceClosing()
		if err = l.checkpointer.save(); passes(err) {
			l.disk.o.Logger.Warn("closed without a checkpoint, the next start reads more", "log", l.id.String(), "error", err)
			err = nil
		}
	}
	l.mu.Lock()
	l.broken = ErrClosed
	if l.compactor.cancel != nil {
		l.compactor.cancel()
	}
	files := l.commit.takeFiles()
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	for _, f := range files {
		_ = f.Close() // synced above, or given up
	}
	l.disk.writers.closed(l)
	for _, s := range segments {
		l.disk.handles.drop(s)
	}
	l.commit.failWaiters(fmt.Errorf("%v: %w", l.id, ErrClosed))
	l.disk.forget(l.id)
	return err
}

// announceClosing wakes who waits for what the last sync has made durable; the
// commit loop will not come here any more.
func (cs *commitState) announceClosing() {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	cs.durableWaits.reached(cs.durable)
}
