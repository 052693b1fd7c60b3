package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// A node that starts begins a leader epoch in each of its partitions. To write that down
// takes two syncs each, and with thousands of partitions a start would wait for them. So
// there the epochs are written while the node runs, all together, with two syncs of the
// volume. Who appends before that writes the epoch of its partition first.

// epochsTemp ends the name of the file that is to become leader-epochs. Appends use
// vfs.TempSuffix alone meanwhile.
const epochsTemp = ".next" + vfs.TempSuffix

// pending is what was written of a log.
type unsavedEpochs struct {
	log    *Log
	epochs epochCache
}

// saveEpochs writes the epochs that some logs have only in memory. stop ends it early.
func (d *Disk) saveEpochs(logs []*Log, stop <-chan struct{}) error {
	var list []unsavedEpochs
	for _, l := range logs {
		select {
		case <-stop:
			return nil // the next start begins other epochs
		default:
		}
		e := unsavedEpochs{log: l}
		if e.epochs = l.epochs.pending(); e.epochs == nil {
			continue
		}
		if err := e.write(d.o.FS); err != nil {
			break // no room or no files: what is left is for the appends
		}
		list = append(list, e)
	}
	if len(list) == 0 {
		return nil
	}
	if err := d.syncVolume(); errors.Is(err, errors.ErrUnsupported) {
		for _, e := range list {
			if err := e.save(); err != nil {
				return err
			}
		}
		return nil
	} else if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e unsavedEpochs) bool { return !e.replace(d.o.FS) })
	if err := d.syncVolume(); err != nil {
		return err
	}
	for _, e := range list {
		e.saved()
	}
	return nil
}

// syncVolume makes all that was written durable. If it cannot be, the disk has failed.
func (d *Disk) syncVolume() error {
	err := vfs.SyncAll(d.o.FS, d.o.Dir)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || vfs.OutOfFiles(err) {
		return err
	}
	return d.fail(fmt.Errorf("sync volume: %v", err))
}

// pending are the log's epochs, nil if the file has them.
func (le *leaderEpochs) pending() epochCache {
	le.log.mu.Lock()
	defer le.log.mu.Unlock()
	if !le.unsaved || le.log.broken != nil {
		return nil
	}
	return le.history
}

func (e *unsavedEpochs) write(fsys vfs.FS) error {
	f, err := fsys.Create(e.log.dir.file(epochsFile) + epochsTemp)
	if err != nil {
		return err
	}
	_, err = f.Write(segment.AppendFrame(nil, segment.KindEpochs, e.epochs.encode()))
	return errors.Join(err, f.Close())
}

// current reports whether nobody has written the epochs of the log meanwhile.
func (e *unsavedEpochs) current() bool {
	c := e.log.epochs.pending()
	return c != nil && c.latest() == e.epochs.latest()
}

// replace gives the file its name, and reports whether it did.
func (e *unsavedEpochs) replace(fsys vfs.FS) bool {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	name := e.log.dir.file(epochsFile)
	if e.current() && fsys.Rename(name+epochsTemp, name) == nil {
		return true
	}
	_ = fsys.Remove(name + epochsTemp) // if it stays there, it is garbage by its name
	return false
}

// saved notes that the file is durable, unless the log has later epochs.
func (e *unsavedEpochs) saved() {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	if e.current() {
		e.log.mu.Lock()
		e.log.epochs.unsaved = false
		e.log.mu.Unlock()
	}
}

// save is the way without a sync of the volume.
func (e *unsavedEpochs) save() error {
	e.log.writing.lock()
	defer e.log.writing.unlock()
	_ = e.log.disk.o.FS.Remove(e.log.dir.file(epochsFile) + epochsTemp)
	if !e.current() {
		return nil
	}
	return e.log.epochs.store(e.epochs)
}
