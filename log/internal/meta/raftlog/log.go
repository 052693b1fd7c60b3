// Package raftlog keeps a member's raft log in Pebble. It tells damage from the traces of a crash,
// verifies a log without changing it, and rewrites one to recover a quorum.
package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// Keys of the raft log in Pebble. Every value is framed, including the format.
//
//	f                    "millrace metadata log 1"
//	h                    hard state: term, vote, commit as uvarints
//	s                    snapshot: index, term, members as uvarints; framed image
//	i                    incarnations, from level 2; see quorum.History
//	n                    number of synced saves as uvarint; see mark
//	w                    what was seen of other nodes' directories; see quorum.Witness
//	e | index 8 bytes    entry: term, type as uvarints; framed batch of records
var (
	keyFormat    = []byte("f")
	keyHardState = []byte("h")
	keySnapshot  = []byte("s")
	keyHistory   = []byte("i")
	keySaves     = []byte("n")
	keyWitness   = []byte("w")
)

// keyEntry is the key prefix of entries.
const keyEntry = 'e'

const logFormat = "millrace metadata log 1"

// Log is a Store in Pebble. Raft reads from an in-memory copy of all entries
// since the snapshot and some before it; Member bounds their number. Only Err and the methods
// about waiting may be called during a Save.
type Log struct {
	*raft.MemoryStorage
	db      io.Closer // a *pebble.DB, whose generic types importers must not see (ADR 30)
	failed  *pebbleLogger
	saves   uint64
	mark    *mark
	files   *retryFS
	history quorum.History
	witness *quorum.Witness
	broken  bool // Pebble has panicked and may hold its locks
}

// Open opens the log in dir, creating it unless mustExist is set. A damaged
// log is left untouched and reported as a *DamageError.
func Open(fsys vfs.FS, dir string, mustExist bool, logger *slog.Logger) (*Log, error) {
	found, err := inspect(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	if mustExist && found.empty() {
		found.fault(fmt.Errorf("%w: it is empty, but the data directory has partitions", meta.ErrCorrupt))
	}
	if err := found.err(); err != nil {
		return nil, err
	}
	if err := vfs.MkdirAll(fsys, dir); err != nil {
		return nil, fmt.Errorf("create metadata log: %w", err)
	}
	failed := &pebbleLogger{logger: logger}
	files := &retryFS{FS: pebblefs.New(fsys), logger: logger}
	o, release := pebbleOptions(files, failed)
	defer release()
	db, err := openPebble(dir, o)
	files.opened.Store(true)
	if err == nil {
		err = failed.err()
	}
	if err != nil {
		return nil, fmt.Errorf("open metadata log in %s: %w", dir, err)
	}
	l := &Log{MemoryStorage: raft.NewMemoryStorage(), db: db, failed: failed, saves: found.saves, files: files, history: found.history, witness: &found.witness}
	if l.mark, err = openMark(fsys, dir, l.saves, logger); err == nil {
		err = found.write.ApplyTo(l.MemoryStorage)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("metadata log in %s: %w", dir, err), l.Close())
	}
	return l, nil
}

// Fresh reports whether the log has no snapshot yet.
func (l *Log) Fresh() bool {
	s, err := l.Snapshot()
	return err == nil && raft.IsEmptySnap(s)
}

// Saves returns the total number of synced saves.
func (l *Log) Saves() uint64 { return l.saves }

// History returns the History that Open found.
func (l *Log) History() quorum.History { return l.history }

// Witness returns the Witness whose evidence is stored with every synced save.
func (l *Log) Witness() *quorum.Witness { return l.witness }

// Save implements Store.
func (l *Log) Save(w quorum.Write) error {
	batch := l.db.(*pebble.DB).NewBatch()
	defer batch.Close()
	if l.Fresh() {
		batch.Set(keyFormat, meta.Frame([]byte(logFormat)), nil)
	}
	if w.HardState != nil {
		batch.Set(keyHardState, meta.Frame(encodeHardState(w.HardState)), nil)
	}
	if w.History != nil {
		batch.Set(keyHistory, meta.Frame(w.History.Encode()), nil)
	}
	if w.Snapshot != nil {
		batch.Set(keySnapshot, meta.Frame(encodeSnapshot(w.Snapshot)), nil)
		if quorum.ReplacesLog(l.MemoryStorage, w.Snapshot) {
			batch.DeleteRange(entryKey(0), entryKey(1<<64-1), nil)
		}
	}
	if len(w.Entries) > 0 {
		// Overwriting an entry truncates the rest of the log.
		if last, _ := l.LastIndex(); w.Entries[0].GetIndex() <= last {
			batch.DeleteRange(entryKey(w.Entries[0].GetIndex()), entryKey(last+1), nil)
		}
		for _, e := range w.Entries {
			batch.Set(entryKey(e.GetIndex()), meta.Frame(encodeLogEntry(e)), nil)
		}
	}
	if w.Compact > 0 {
		batch.DeleteRange(entryKey(0), entryKey(w.Compact+1), nil)
	}
	options := pebble.NoSync
	if w.Sync {
		options = pebble.Sync
		l.saves++
		batch.Set(keySaves, meta.Frame(binary.AppendUvarint(nil, l.saves)), nil)
		if evidence := l.witness.Unsaved(); evidence != nil {
			batch.Set(keyWitness, meta.Frame(evidence), nil)
		}
	}
	if err := l.commit(batch.Commit, options); err != nil {
		return err
	}
	if w.Sync {
		l.mark.set(l.saves)
	}
	return w.ApplyTo(l.MemoryStorage)
}

// commit turns Pebble's panic when it cannot start its next write-ahead log into an error.
func (l *Log) commit(write func(*pebble.WriteOptions) error, o *pebble.WriteOptions) (err error) {
	defer func() {
		if p := recover(); p != nil {
			l.broken = true
			l.failed.Fatalf("%v", p)
		}
		err = errors.Join(err, l.failed.err())
	}()
	return write(o)
}

// WaitForSpace chooses whether a write to a full disk blocks or fails.
func (l *Log) WaitForSpace(wait bool) { l.files.waitForSpace.Store(wait) }

// Waiting reports whether a write is blocked by a full disk.
func (l *Log) Waiting() bool { return l.files.full.Load() > 0 }

// StopWaiting fails the writes that wait for space, now or later.
func (l *Log) StopWaiting() { l.files.closing.Store(true) }

// Err returns Pebble's fatal error, possibly from background work, or nil.
func (l *Log) Err() error { return l.failed.err() }

// Close closes the database.
func (l *Log) Close() error {
	var err error
	if !l.broken {
		err = l.db.Close()
	}
	if l.mark != nil {
		err = errors.Join(err, l.mark.close())
	}
	return err
}
