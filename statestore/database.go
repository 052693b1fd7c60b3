package statestore

import "github.com/cockroachdb/pebble/v2"

// No field or method of this package's types names Pebble's DB, Batch, Iterator, Cache or Options.
// The compiler would follow them, and compile Pebble's generic trees and maps again in every
// package that uses state, which doubles the time of a build (ADR 30).

// database returns the store's open database.
func database(s *Store) *pebble.DB { return s.db.(*pebble.DB) }

// pebbleCache is a *pebble.Cache.
type pebbleCache interface {
	Reserve(bytes int) (release func())
	Unref()
}

// entryWriter is a writeBatch or *sortedFiles.
type entryWriter interface {
	Set(key, value []byte, _ *pebble.WriteOptions) error
	Delete(key []byte, _ *pebble.WriteOptions) error
	Len() int // in bytes
}

// writeBatch is a *pebble.Batch.
type writeBatch interface {
	entryWriter
	DeleteRange(start, end []byte, _ *pebble.WriteOptions) error
	Commit(*pebble.WriteOptions) error
}

// iterator is a *pebble.Iterator.
type iterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	SeekPrefixGE(key []byte) bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

// newIterator returns an iterator, or nil and an error.
func newIterator(s *Store, o *pebble.IterOptions) (iterator, error) {
	if err := s.needDatabase(); err != nil {
		return nil, err
	}
	iter, err := database(s).NewIter(o)
	if err != nil {
		return nil, err
	}
	return iter, nil
}
