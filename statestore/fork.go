package statestore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/millrace/millrace/internal/vfs"
)

// originDir holds the database as it was at Fork. While it exists, databaseDir is the fork.
const originDir = "db.origin"

// Fork makes all later writes to the store temporary: Close, or Open after a crash, returns to what
// Pebble holds now. Rows that are only in memory are not part of that, and come back from the changelog.
// So tasks can then commit and evict changes that no changelog has. They must be idle during the call.
//
// The open database becomes the fork, so that tasks and the block cache notice nothing. The copy that is
// set aside shares its files, if the file system has hard links.
func (s *Store) Fork() error {
	if err := s.needDatabase(); err != nil {
		return err
	}
	if err := s.Flush(); err != nil {
		return err
	}
	s.forked = true
	origin := path.Join(s.dir, originDir)
	err := database(s).Checkpoint(origin + vfs.TempSuffix)
	if err == nil {
		err = s.fs.Rename(origin+vfs.TempSuffix, origin)
	}
	if err == nil {
		err = s.fs.SyncDir(s.dir)
	}
	if err != nil {
		return fmt.Errorf("state directory %s: fork its database: %w", s.dir, err)
	}
	return nil
}

// endFork deletes the fork, if there is one, and puts its origin back. The database must be closed.
func (s *Store) endFork() error {
	origin, fork := path.Join(s.dir, originDir), path.Join(s.dir, databaseDir)
	_, err := s.fs.Stat(origin)
	if errors.Is(err, fs.ErrNotExist) {
		return s.fs.RemoveAll(origin + vfs.TempSuffix)
	}
	if err == nil {
		err = cmp.Or(s.fs.RemoveAll(fork), s.fs.SyncDir(s.dir))
	}
	if err == nil {
		err = cmp.Or(s.fs.Rename(origin, fork), s.fs.SyncDir(s.dir))
	}
	if err != nil {
		return fmt.Errorf("state directory %s: delete the fork of its database: %w", s.dir, err)
	}
	return nil
}

// Err returns the error of a read that has failed in the open epoch, if any. Changes returns it too, but an
// epoch on a fork has no need to call that.
func (t *Task) Err() error { return t.failed }
