package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
)

// Keys of the raft log in Pebble. Every value is framed, including the format.
//
//	f                    "millrace metadata log 1"
//	h                    hard state: term, vote, commit as uvarints
//	s                    snapshot: index, term, members as uvarints; framed image
//	i                    incarnations, from level 2; see History
//	n                    number of synced saves as uvarint; see mark
//	w                    what was seen of other nodes' directories; see Witness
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

// PebbleLog is a Store in Pebble. Raft reads from an in-memory copy of all entries
// since the snapshot and some before it; Member bounds their number. Only Err and the methods
// about waiting may be called during a Save.
type PebbleLog struct {
	*raft.MemoryStorage
	db      *pebble.DB
	failed  *pebbleLogger
	saves   uint64
	mark    *mark
	files   *retryFS
	history History
	witness *Witness
	broken  bool // Pebble has panicked and may hold its locks
}

// openPebbleLog opens the log in dir, creating it unless mustExist is set. A damaged
// log is left untouched and reported as a *DamageError.
func openPebbleLog(fsys vfs.FS, dir string, mustExist bool, logger *slog.Logger) (*PebbleLog, error) {
	found, err := inspect(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	if mustExist && found.empty() {
		found.fault(fmt.Errorf("%w: it is empty, but the data directory has partitions", ErrCorrupt))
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
	l := &PebbleLog{MemoryStorage: raft.NewMemoryStorage(), db: db, failed: failed, saves: found.saves, files: files, history: found.history, witness: &found.witness}
	if l.mark, err = openMark(fsys, dir, l.saves, logger); err == nil {
		err = found.write.ApplyTo(l.MemoryStorage)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("metadata log in %s: %w", dir, err), l.Close())
	}
	return l, nil
}

// pebbleOptions returns the options for every open, and a function that releases their cache.
func pebbleOptions(fsys pebblevfs.FS, logger *pebbleLogger) (o *pebble.Options, release func()) {
	cache := pebble.NewCache(1 << 20)
	return &pebble.Options{
		FS: fsys, Cache: cache, MemTableSize: 4 << 20, Logger: logger,
		FormatMajorVersion: pebble.FormatVirtualSSTables, MaxOpenFiles: 64,
	}, cache.Unref
}

// Fresh reports whether the log has no snapshot yet.
func (l *PebbleLog) Fresh() bool {
	s, err := l.Snapshot()
	return err == nil && raft.IsEmptySnap(s)
}

// Saves returns the total number of synced saves.
func (l *PebbleLog) Saves() uint64 { return l.saves }

// History returns the History that Open found.
func (l *PebbleLog) History() History { return l.history }

// Witness returns the Witness whose evidence is stored with every synced save.
func (l *PebbleLog) Witness() *Witness { return l.witness }

// Save implements Store.
func (l *PebbleLog) Save(w Write) error {
	batch := l.db.NewBatch()
	defer batch.Close()
	if l.Fresh() {
		batch.Set(keyFormat, Frame([]byte(logFormat)), nil)
	}
	if w.HardState != nil {
		batch.Set(keyHardState, Frame(encodeHardState(w.HardState)), nil)
	}
	if w.History != nil {
		batch.Set(keyHistory, Frame(w.History.Encode()), nil)
	}
	if w.Snapshot != nil {
		batch.Set(keySnapshot, Frame(encodeSnapshot(w.Snapshot)), nil)
		if ReplacesLog(l.MemoryStorage, w.Snapshot) {
			batch.DeleteRange(entryKey(0), entryKey(1<<64-1), nil)
		}
	}
	if len(w.Entries) > 0 {
		// Overwriting an entry truncates the rest of the log.
		if last, _ := l.LastIndex(); w.Entries[0].GetIndex() <= last {
			batch.DeleteRange(entryKey(w.Entries[0].GetIndex()), entryKey(last+1), nil)
		}
		for _, e := range w.Entries {
			batch.Set(entryKey(e.GetIndex()), Frame(encodeLogEntry(e)), nil)
		}
	}
	if w.Compact > 0 {
		batch.DeleteRange(entryKey(0), entryKey(w.Compact+1), nil)
	}
	options := pebble.NoSync
	if w.Sync {
		options = pebble.Sync
		l.saves++
		batch.Set(keySaves, Frame(binary.AppendUvarint(nil, l.saves)), nil)
		if evidence := l.witness.Unsaved(); evidence != nil {
			batch.Set(keyWitness, Frame(evidence), nil)
		}
	}
	if err := l.commit(batch, options); err != nil {
		return err
	}
	if w.Sync {
		l.mark.set(l.saves)
	}
	return w.ApplyTo(l.MemoryStorage)
}

// commit turns Pebble's panic when it cannot start its next write-ahead log into an error.
func (l *PebbleLog) commit(batch *pebble.Batch, o *pebble.WriteOptions) (err error) {
	defer func() {
		if p := recover(); p != nil {
			l.broken = true
			l.failed.Fatalf("%v", p)
		}
		err = errors.Join(err, l.failed.err())
	}()
	return batch.Commit(o)
}

// WaitForSpace chooses whether a write to a full disk blocks or fails.
func (l *PebbleLog) WaitForSpace(wait bool) { l.files.waitForSpace.Store(wait) }

// Waiting reports whether a write is blocked by a full disk.
func (l *PebbleLog) Waiting() bool { return l.files.full.Load() > 0 }

// StopWaiting fails the writes that wait for space, now or later.
func (l *PebbleLog) StopWaiting() { l.files.closing.Store(true) }

// Err returns Pebble's fatal error, possibly from background work, or nil.
func (l *PebbleLog) Err() error { return l.failed.err() }

// Close closes the database.
func (l *PebbleLog) Close() error {
	var err error
	if !l.broken {
		err = l.db.Close()
	}
	if l.mark != nil {
		err = errors.Join(err, l.mark.close())
	}
	return err
}
