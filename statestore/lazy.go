package statestore

import (
	"errors"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"
)

// lazyDatabase is how a store with Options.Lazy gets its database. The zero value is for a store that has one.
type lazyDatabase struct {
	absent atomic.Bool
	create func() error // once
}

// postpone leaves the database to needDatabase and returns true, unless the directory already has one.
func (s *Store) postpone(o Options) bool {
	if _, err := s.fs.Stat(path.Join(s.dir, databaseDir)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	s.lazy.absent.Store(true)
	s.lazy.create = sync.OnceValue(func() error {
		err := s.probe()
		if err == nil {
			err = s.openDatabase(o)
		}
		s.lazy.absent.Store(err != nil)
		return s.errWrite(err)
	})
	return true
}

// needDatabase creates the database if the store has none yet. An error is permanent.
func (s *Store) needDatabase() error {
	if !s.lazy.absent.Load() {
		return nil
	}
	return s.lazy.create()
}
