package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/pebblefs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"go.etcd.io/raft/v3/raftpb"
)

// Report is the result of Verify.
type Report struct {
	// Image is the image a node would start with; nil if the log is empty or too damaged.
	Image *meta.Image
	// Entries is the number of log entries and Bytes the total size of the files read.
	Entries int
	Bytes   int64
	// Faults are in the order in which they were found.
	Faults []Fault
}

// maxFaults bounds the faults in one report.
const maxFaults = 1000

// Verify reads a whole metadata log without modifying it: every table block, write-ahead log
// record and key. It reports the image that Open would start with, and as damage whatever Open
// rejects. The log must not be open. An error means that the disk is unreadable.
func Verify(fsys vfs.FS, dir string) (Report, error) {
	in, err := inspect(fsys, dir)
	return in.report, err
}

// inspection is the result of reading a whole database.
type inspection struct {
	fsys   vfs.FS
	dir    string
	report Report

	write   quorum.Write // hard state, snapshot and later entries; zero if nothing was ever saved
	saves   uint64       // number of synced saves
	history quorum.History
	witness quorum.Witness

	format  bool
	entries []*raftpb.Entry // including those that the snapshot covers
}

// inspect reads a database. It runs before every open for writing, because by the time
// Pebble reports damaged or missing data it has already deleted some files.
func inspect(fsys vfs.FS, dir string) (*inspection, error) {
	in := &inspection{fsys: fsys, dir: dir}
	marked, err := readMark(fsys, dir)
	if errors.Is(err, errMark) {
		in.add(Fault{Kind: Unknown, File: markFile, What: oneLine(err), Do: "nothing: the next start rewrites it"})
	} else if err != nil {
		return in, err
	}
	err = in.readAll()
	if err == nil && in.saves < marked && !in.damaged() {
		err = in.incomplete(fmt.Errorf("%w: it ends after save %d of %d", meta.ErrCorrupt, in.saves, marked))
	}
	if err != nil && in.fault(err) {
		err = nil
	}
	return in, err
}

// damaged reports whether a fault makes further reading pointless.
func (in *inspection) damaged() bool {
	return slices.ContainsFunc(in.report.Faults, func(f Fault) bool { return f.Kind == Damaged || f.Kind == Newer })
}

// empty reports whether the log has no snapshot yet.
func (in *inspection) empty() bool { return in.write.Snapshot == nil }

// err returns the error for the first fault that prevents startup.
func (in *inspection) err() error {
	for _, f := range in.report.Faults {
		if err := f.err(in.dir); err != nil {
			return err
		}
	}
	return nil
}

func (in *inspection) add(f Fault) {
	if len(in.report.Faults) < maxFaults {
		in.report.Faults = append(in.report.Faults, f)
	}
}

// fault records err if it is a fault, and reports whether it was.
func (in *inspection) fault(err error) bool {
	f, ok := faultOf(err)
	if !ok {
		return false
	}
	if have, ok := errors.AsType[*fileError](err); ok {
		f.File = have.file
		f.Position = have.position
		f.What = oneLine(have.cause)
	}
	in.add(f)
	return true
}

// fileError attributes an error to a file.
type fileError struct {
	file     string
	position int64
	cause    error
}

func (e *fileError) Error() string { return fmt.Sprintf("%s: %v", e.file, e.cause) }
func (e *fileError) Unwrap() error { return e.cause }

// readAll opens the database read-only and checks all files and keys.
func (in *inspection) readAll() error {
	names, err := in.fsys.List(in.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := in.checkFormat(names); err != nil {
		return err
	}
	in.measure(names)
	db, quiet, err := in.open(names)
	if db == nil {
		return err
	}
	for _, step := range []func(*pebble.DB) error{in.tables, in.keys} {
		panicked, err := try(func() error { return step(db) })
		switch {
		case panicked:
			return err // Pebble may still hold locks, so do not close it
		case err != nil || in.damaged(): // keys in damaged tables are meaningless
			return errors.Join(err, db.Close())
		}
	}
	if _, err := try(db.Close); err != nil {
		return err
	}
	if err := quiet.err(); err != nil {
		return err
	}
	return in.checkConsistency()
}

// try runs step and converts a panic, Pebble's reaction to bad bytes, into ErrCorrupt.
func try(step func() error) (panicked bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			panicked, err = true, fmt.Errorf("%w: %v", meta.ErrCorrupt, p)
		}
	}()
	return false, step()
}

// open opens the database if it exists, ignoring an unreadable OPTIONS file.
func (in *inspection) open(names []string) (*pebble.DB, *pebbleLogger, error) {
	db, quiet, err := in.openHiding("")
	if err == nil {
		return db, quiet, nil
	}
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil, nil, in.checkEmpty(names)
	}
	if _, ok := faultOf(err); !ok {
		return nil, nil, err
	}
	if db, quiet, hiddenErr := in.openHiding(optionsPrefix); hiddenErr == nil {
		in.add(Fault{Kind: Replaceable, File: newest(names, optionsPrefix), What: oneLine(err), Do: advice[Replaceable], cause: err})
		return db, quiet, nil
	}
	return nil, nil, in.blame(names, err)
}

func (in *inspection) openHiding(prefix string) (*pebble.DB, *pebbleLogger, error) {
	logger := &pebbleLogger{logger: slog.New(slog.DiscardHandler)}
	o, release := pebbleOptions(readOnlyFS{pebblefs.New(in.fsys), prefix}, logger)
	defer release()
	o.ReadOnly = true
	db, err := openPebble(in.dir, o)
	return db, logger, err
}

// keys reads every key with its own decoder.
func (in *inspection) keys(db *pebble.DB) error {
	it, err := db.NewIter(nil)
	if err != nil {
		return err
	}
	for it.First(); it.Valid(); it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			err = in.key(it.Key(), value)
		}
		if err != nil && !in.fault(err) {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Error(), it.Close())
}

func (in *inspection) key(key, value []byte) (err error) {
	payload, err := meta.Unframe(value)
	switch {
	case err != nil:
	case string(key) == string(keyFormat):
		in.format = true
		if string(payload) != logFormat {
			return fmt.Errorf("%w: format %q, this program knows %q: start a newer millrace", meta.ErrUnknownRecord, payload, logFormat)
		}
	case string(key) == string(keyHardState):
		in.write.HardState, err = decodeHardState(payload)
	case string(key) == string(keySaves):
		in.saves, err = decodeSaves(payload)
	case string(key) == string(keyHistory):
		in.history, err = quorum.DecodeHistory(payload)
	case string(key) == string(keyWitness):
		err = in.witness.Restore(payload)
	case string(key) == string(keySnapshot):
		in.write.Snapshot, err = decodeSnapshot(append([]byte(nil), payload...))
	case len(key) == 9 && key[0] == keyEntry:
		var e *raftpb.Entry
		if e, err = decodeLogEntry(binary.BigEndian.Uint64(key[1:]), payload); err == nil {
			in.entries = append(in.entries, e)
		}
	default:
		in.add(Fault{Kind: Unknown, What: fmt.Sprintf("unknown key %q", key), Do: advice[Unknown]})
	}
	if err != nil {
		return fmt.Errorf("key %q: %w", key, err)
	}
	return nil
}

// checkConsistency checks that hard state, snapshot and entries agree, and builds the image.
func (in *inspection) checkConsistency() error {
	in.report.Entries = len(in.entries)
	w := &in.write
	if !in.format && w.HardState == nil && w.Snapshot == nil && len(in.entries) == 0 {
		return nil // Pebble created its files, but nothing was saved
	}
	if in.format && len(in.history.Starts) > 0 && in.history.Since == 0 && w.HardState.GetCommit() == 0 && w.Snapshot == nil && len(in.entries) == 0 {
		return nil // a node that has joined and not yet received the metadata
	}
	if !in.format || w.HardState == nil || w.Snapshot == nil {
		return in.incomplete(fmt.Errorf("%w: its format, hard state or snapshot is missing", meta.ErrCorrupt))
	}
	snapshot := w.Snapshot.GetMetadata().GetIndex()
	last, term := snapshot, w.Snapshot.GetMetadata().GetTerm()
	want := snapshot + 1
	for i, e := range in.entries {
		index := e.GetIndex()
		if index > want || i > 0 && index < want {
			return in.incomplete(fmt.Errorf("%w: entry %d follows where %d should", meta.ErrCorrupt, index, want))
		}
		want = index + 1
		if index > snapshot {
			w.Entries = append(w.Entries, e)
			last, term = index, e.GetTerm()
		}
	}
	if s := w.HardState; s.GetCommit() < snapshot || s.GetCommit() > last || s.GetTerm() < term {
		return in.incomplete(fmt.Errorf("%w: entry %d is committed and the term is %d, but the snapshot is at %d and the log ends at %d in term %d",
			meta.ErrCorrupt, s.GetCommit(), s.GetTerm(), snapshot, last, term))
	}
	return in.apply()
}

// apply builds the image of all entries. In a cluster the last ones may never commit.
func (in *inspection) apply() error {
	w := &in.write
	image, err := meta.DecodeImage(w.Snapshot.GetMetadata().GetIndex(), w.Snapshot.GetData())
	if err != nil {
		return err
	}
	for _, e := range w.Entries {
		records, err := quorum.EntryRecords(e)
		if err != nil {
			return err
		}
		if image, err = image.Apply(e.GetIndex(), records); err != nil {
			return err
		}
	}
	if image.Feature(meta.FeatureVersion) > 0 { // 0 before bootstrap
		if err := image.CheckLevel(); err != nil {
			return err
		}
	}
	in.report.Image = image
	return nil
}
