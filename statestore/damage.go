package statestore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
)

// damagedDir keeps the last database that could not be read, for whoever wants to know why.
const damagedDir = "db.damaged"

// openIntact opens the database, or a new one in place of one that is damaged. It is only a cache
// of the changelog, from whose start the tasks are then restored.
func (s *Store) openIntact(o Options) error {
	if err := s.probe(); err != nil {
		return s.errWrite(err)
	}
	err := s.openDatabase(o)
	if err == nil && s.isSmall() {
		if err = s.verify(); err != nil {
			_ = s.db.Close() // err says more
		}
	}
	if _, missing := o.FS.Stat(path.Join(o.Dir, databaseDir)); err != nil && missing == nil && isDamage(err) {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		o.Logger.Warn("a checkpoint is damaged; restoring the state from the changelog", "set_aside", path.Join(o.Dir, damagedDir), "error", cause)
		if err = s.setAside(); err == nil {
			s.health = newHealth(o.Logger, o.Fatal)
			err = s.openDatabase(o)
		}
	}
	if errors.Is(err, syscall.ENOSPC) {
		return s.errWrite(err)
	}
	if err != nil {
		return fmt.Errorf("state directory %s: open its database: %w; if it cannot be repaired, remove the directory to rebuild the state from the changelog", o.Dir, err)
	}
	return nil
}

// probe fails if the disk takes no writes. Pebble's Open would retry its first flush forever.
func (s *Store) probe() error {
	const size = 64 << 10
	name := path.Join(s.dir, "probe")
	f, err := s.fs.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, size))
	return cmp.Or(err, f.Close(), s.fs.Remove(name))
}

// isDamage reports whether an error is about the database's content, not about access to it.
// Pebble marks only some of those errors as corruption.
func isDamage(err error) bool {
	_, access := errors.AsType[*fs.PathError](err)
	_, system := errors.AsType[syscall.Errno](err)
	return !access && !system || errors.Is(err, fs.ErrNotExist) || pebble.IsCorruptionError(err)
}

// verify reads the whole database, which checks every block's checksum. That adds a few percent to
// the time that loading takes, and finds damage before any task holds a part of the state. In a large
// store, damage is found by the read that meets it.
func (s *Store) verify() error {
	iter, err := database(s).NewIter(nil)
	if err != nil {
		return err
	}
	for ok := iter.First(); ok && err == nil; ok = iter.Next() {
		_, err = iter.ValueAndErr()
	}
	return errors.Join(err, iter.Close(), s.health.failed())
}

func (s *Store) setAside() error {
	aside := path.Join(s.dir, damagedDir)
	if err := s.fs.RemoveAll(aside); err != nil {
		return err
	}
	if err := s.fs.Rename(path.Join(s.dir, databaseDir), aside); err != nil {
		return err
	}
	return s.fs.SyncDir(s.dir)
}

// ErrDamaged is wrapped by errors about damage that Pebble found while the store was open. Close the
// store, which sets the database aside, and open it again to restore the state from the changelog.
var ErrDamaged = errors.New("a checkpoint is damaged")

// corrupted stops the store. Close then sets the database aside.
func (h *health) corrupted(info pebble.DataCorruptionInfo) {
	err := h.fail(fmt.Errorf("%w (%s); it is set aside, and the state is restored from the changelog", ErrDamaged, info.Path))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.notify(err)
}
