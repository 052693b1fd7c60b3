package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/internal/vfs"
)

// acceptFile, in a partition's directory, says that the partition may begin empty although
// it had records. An operator makes it, and a reset for the time that it takes.
const acceptFile = "accept-loss"

// MissingError is a partition that was opened before and has no files any more. It is
// ErrCorrupt: nothing is made in its place, so that a half restored directory is not
// taken for an empty partition.
type MissingError struct {
	// Dir is where the partition should be.
	Dir string
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("%s: its files are missing: stop the node and restore that directory from a backup; "+
		"or, if the records are lost for good, have the partition begin empty: mkdir -p %[1]s && touch %[1]s/%s, and start the node again", e.Dir, acceptFile)
}

// Is makes it ErrCorrupt.
func (e *MissingError) Is(target error) bool { return target == ErrCorrupt }

// MakeLog makes the files of a partition that may be new, durably, so that ReopenLog
// finds it. What is there stays as it is.
func (d *Disk) MakeLog(topicID [16]byte, partition int32) error {
	id := TopicPartition{topicID, partition}
	l := newLog(d, id, Config{}.withDefaults())
	if err := l.dir.create(false); err != nil {
		return fmt.Errorf("make log %v: %w", id, d.ioError(err))
	}
	names, err := d.o.FS.List(l.dir.path)
	if err != nil {
		return fmt.Errorf("make log %v: %w", id, err)
	}
	// Whatever stands there belongs to a log that was used.
	if len(names) > 0 {
		return nil
	}
	r := &recovery{l: l, fsys: d.o.FS, sizes: map[int64]int64{}}
	if err := r.create(0); err != nil {
		return fmt.Errorf("make log %v: %w", id, d.ioError(err))
	}
	return nil
}

// create makes the directory of a log that may be new. A directory that is there may
// have been made by a process that was killed before it synced the one above.
func (ld *logDir) create(existed bool) error {
	if existed && !ld.disk.isDir(ld.path) {
		return &MissingError{ld.path}
	}
	if existed && (ld.disk.clean || ld.disk.settled) {
		return nil
	}
	return onDisk("make directory", vfs.MkdirAll(ld.disk.o.FS, ld.path))
}

// accept takes the emptiness of a log that had records for right: the operator says so,
// or a reset was interrupted. What else is known of them goes.
func (r *recovery) accept() error {
	r.l.disk.o.Logger.Warn("a partition whose segments are missing begins empty, as the file "+acceptFile+" in it says", "log", r.l.id.String())
	r.cp, r.known, r.durable = nil, 0, 0
	if err := r.fsys.Remove(r.l.dir.file(durableFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return onDisk("remove "+durableFile, err)
	}
	return r.l.dir.removeCheckpoint()
}

// withdrawAcceptance removes that file once it has had its effect: it is not meant for
// the next loss.
func (r *recovery) withdrawAcceptance() error {
	if !r.accepted {
		return nil
	}
	if err := r.fsys.Remove(r.l.dir.file(acceptFile)); err != nil {
		return onDisk("remove "+acceptFile, err)
	}
	return onDisk("sync directory", r.fsys.SyncDir(r.l.dir.path))
}
