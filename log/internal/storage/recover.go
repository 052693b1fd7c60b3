package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Recovery reports what OpenLog found and repaired.
type Recovery struct {
	// Scanned is the number of bytes that were read and checked; 0 is a clean start.
	Scanned int64
	// Replayed is the number of bytes restored from the journal.
	Replayed int64
	// CutBytes is the size of the truncated tail, or 0. Kept names the files
	// in quarantine/ that hold it.
	CutBytes int64
	Kept     []string
	// Rebuilt describes the cache files that were damaged.
	Rebuilt []string
	// Accepted reports that the file accept-loss was found: the log may lack committed records.
	Accepted bool
}

// recovery reads a partition's directory back into a Log.
//
// A crash can lose or tear unsynced batches at the tail, but cannot damage earlier data.
// Recovery therefore first derives the known durable end from the checkpoint and the
// segment names. Damage below it fails the open and changes nothing. Damage above it ends
// the log: the tail is copied to quarantine/ and truncated.
//
//	authoritative  leader epochs, log start             damaged: open fails
//	cache          checkpoint, indexes, snapshots       damaged: quarantined and rebuilt
//	data           from the checkpoint on               checked batch by batch
//
// Recovery syncs everything it keeps, because after a process kill the data may exist
// only in the page cache.
type recovery struct {
	l                *Log
	fsys             vfs.FS
	bases            []int64 // of the .log files found, ordered
	sizes            map[int64]int64
	cp               *segment.Checkpoint // nil if missing or unusable
	start            int64               // from the log-start file
	durable          int64               // everything below is known to be on the disk
	producersPartial bool                // the producer state lacks deleted records

	changed        bool            // segments were renamed or removed: sync the directory
	created        bool            // the only segment was just created, durably
	hasHorizon     bool            // the file horizon exists
	noEpochs       bool            // the file leader-epochs is missing
	epochs         []byte          // that file's payload
	lastEpoch      int32           // of the batch read last
	journal        []journal.Entry // nil except during journal replay
	journalDurable int64           // durable end according to the journal
	report         Recovery
}

// openLog recovers a log, or creates it if it is new.
func openLog(d *Disk, id TopicPartition, c Config, existed bool) (*Log, error) {
	if l := d.takeReplayed(id, &c); l != nil {
		return l, nil
	}
	l := newLog(d, id, c)
	l.existed = existed
	if err := l.dir.create(existed); err != nil {
		return nil, d.ioError(err)
	}
	if err := l.recover(nil); err != nil {
		return nil, d.ioError(err)
	}
	return l, nil
}

// recover loads a new, unshared Log from its directory and applies the journal entries.
func (l *Log) recover(entries []journal.Entry) error {
	r := &recovery{l: l, fsys: l.disk.o.FS, sizes: map[int64]int64{}, lastEpoch: -1, journal: entries}
	l.producers = newProducerTable()
	for _, step := range []func() error{
		r.resumeSwap, r.list, r.loadStartAndEpochs, r.loadCheckpoint, r.ensureSegment, r.checkCheckpoint, r.applyJournalBounds, r.buildSegments, r.scan, r.replay, r.loadHorizon, r.finish,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	l.recovery = r.report
	return nil
}

// list finds the segments and removes leftover temporary files.
func (r *recovery) list() error {
	names, err := r.fsys.List(r.l.dir.path)
	if err != nil {
		return err
	}
	for _, name := range names {
		base, suffix, ok := segment.ParseName(name)
		switch {
		case strings.HasSuffix(name, vfs.TempSuffix), strings.HasSuffix(name, cleanedSuffix):
			if err := r.fsys.Remove(r.l.dir.file(name)); err != nil {
				return onDisk("remove unfinished file", err)
			}
		case ok && suffix == segment.LogSuffix:
			info, err := r.fsys.Stat(r.l.dir.file(name))
			if err != nil {
				return err
			}
			r.bases = append(r.bases, base)
			r.sizes[base] = info.Size()
		case name == horizonFile:
			r.hasHorizon = true
		case name == acceptFile:
			r.report.Accepted = true
		case ok, name == epochsFile, name == startFile, name == checkpointFile, name == cleanerFile, name == durableFile:
		default:
			r.l.disk.o.Logger.Warn("unknown file in a partition is left alone", "log", r.l.id.String(), "name", name)
		}
	}
	slices.Sort(r.bases)
	return nil
}

// loadStartAndEpochs reads the authoritative files, which cannot be rebuilt.
func (r *recovery) loadStartAndEpochs() error {
	start, err := r.l.dir.readOffset(startFile, segment.KindStart)
	if err == nil && start < 0 {
		err = segment.ErrDamaged
	}
	if err != nil {
		return r.corrupt(startFile, err)
	}
	r.start, r.l.start = start, start
	payload, err := r.l.dir.read(epochsFile, segment.KindEpochs)
	if err != nil {
		return r.corrupt(epochsFile, err)
	}
	if payload != nil {
		if r.l.epochs.history, err = decodeEpochs(payload); err != nil {
			return r.corrupt(epochsFile, err)
		}
	}
	r.epochs, r.noEpochs = payload, payload == nil
	r.l.epochs.inFile = r.l.epochs.history.latest()
	return r.readDurable()
}

func (r *recovery) corrupt(name string, err error) error {
	if errors.Is(err, segment.ErrDamaged) {
		return &CorruptError{File: r.l.dir.file(name), Durable: r.l.start, Cause: err}
	}
	return err
}

// loadCheckpoint reads the checkpoint, or quarantines it if it is damaged.
func (r *recovery) loadCheckpoint() error {
	payload, err := r.l.dir.read(checkpointFile, segment.KindCheckpoint)
	if err == nil && payload != nil {
		r.cp, err = decodeCheckpoint(payload)
	}
	if err != nil {
		return r.quarantineCache(checkpointFile, err)
	}
	return nil
}

// quarantineCache quarantines an undecodable cache file. It returns I/O errors unchanged.
func (r *recovery) quarantineCache(name string, cause error) error {
	if !segment.IsUndecodable(cause) {
		return cause
	}
	if err := r.l.dir.quarantineCache(r.l.dir.file(name), name, cause); err != nil {
		return err
	}
	r.report.Rebuilt = append(r.report.Rebuilt, cause.Error())
	return nil
}

// ensureSegment finds the first segment, or creates it for a new log.
func (r *recovery) ensureSegment() error {
	switch {
	case len(r.bases) > 0:
		r.l.start = max(r.l.start, r.bases[0])
		return r.removeAcceptFile()
	case r.report.Accepted:
		if err := r.acceptLoss(); err != nil {
			return err
		}
	case r.cp != nil:
		return r.missing(r.cp.Last().Base, "the file is missing")
	case r.l.existed:
		return &MissingError{r.l.dir.path}
	}
	if err := r.create(r.l.start); err != nil {
		return err
	}
	return r.removeAcceptFile()
}

// create durably creates an empty segment.
func (r *recovery) create(base int64) error {
	f, err := r.fsys.Create(r.l.dir.segmentPath(base) + segment.LogSuffix)
	if err != nil {
		return onDisk("create segment", err)
	}
	if err := f.Close(); err != nil {
		return onDisk("create segment", err)
	}
	if err := r.fsys.SyncDir(r.l.dir.path); err != nil {
		return onDisk("create segment", err)
	}
	r.bases = []int64{base}
	r.sizes[base] = 0
	r.created = true
	return nil
}

func (r *recovery) missing(base int64, what string) error {
	return &CorruptError{
		File: r.l.dir.segmentPath(base) + segment.LogSuffix, Position: r.sizes[base], Durable: r.cp.End, Cause: errors.New(what),
	}
}

// checkCheckpoint verifies that the segments listed in the checkpoint are complete.
func (r *recovery) checkCheckpoint() error {
	if n := len(r.bases); n > 1 {
		r.durable = max(r.durable, r.bases[n-2]) // invariant 3 of Log
	}
	if r.cp == nil {
		return nil
	}
	r.durable = max(r.durable, r.cp.End)
	for i := range r.cp.Segments {
		s := &r.cp.Segments[i]
		size, found := r.sizes[s.Base]
		switch {
		case s.End <= r.start: // it may have been deleted since
		case !found:
			return r.missing(s.Base, "the file is missing")
		case size < s.Size:
			return r.missing(s.Base, fmt.Sprintf("%d bytes of %d are left", size, s.Size))
		}
	}
	if r.cp.End < r.bases[0] {
		r.cp = nil // it was written before records were deleted
	}
	return nil
}

// buildSegments builds the segment list from what is known before the scan.
func (r *recovery) buildSegments() error {
	known := map[int64]*segment.Info{}
	if r.cp != nil {
		for i := range r.cp.Segments {
			known[r.cp.Segments[i].Base] = &r.cp.Segments[i]
		}
	}
	for i, base := range r.bases {
		s := r.l.dir.newSegment(base)
		if k := known[base]; k != nil {
			s.Info = *k
			s.index = nil
			if k == r.cp.Last() {
				s.index = r.cp.Index
			}
		} else if i+1 < len(r.bases) && r.bases[i+1] <= r.l.start {
			s.index = nil // removed once its producer state has been read
		} else if r.cp == nil && i+1 < len(r.bases) && r.bases[i+1] <= r.durable {
			s.End, s.Size = r.bases[i+1], r.sizes[base]
			if err := r.summarize(s); err != nil {
				return err
			}
		}
		r.l.segments = append(r.l.segments, s)
	}
	return nil
}

// summarize describes a rolled segment without a checkpoint, from its index files or by
// scanning it. A scan also writes a producer snapshot, so that the following segments do
// not each replay from the same point.
func (r *recovery) summarize(s *logSegment) error {
	info, err := r.fsys.Stat(s.path + segment.LogSuffix)
	if err != nil {
		return err
	}
	s.FirstMs, s.LastMs = info.ModTime().UnixMilli(), info.ModTime().UnixMilli()
	f, err := r.fsys.Open(s.path + segment.LogSuffix)
	if err != nil {
		return err
	}
	defer f.Close()
	x, old, err := r.l.loadOrRebuildIndex(s, f, func(producers []byte) error {
		err := segment.WriteFrame(r.fsys, s.path+segment.SnapshotSuffix, segment.KindProducers, producers)
		if isTransient(err) {
			return nil
		}
		return onDisk("write producer snapshot", err)
	})
	if err != nil {
		return err
	}
	if old != nil {
		r.report.Scanned += s.Size
		if err := r.l.replaceIndex(s, x, old); err != nil {
			return err
		}
	}
	s.MaxMs = x.MaxMs
	s.Aborted = len(x.Aborted)
	s.index = nil
	return nil
}

// acceptFile, in a partition's directory, allows a partition that had records to restart
// empty, or to end below its saved high watermark. An operator creates it; a reset does so
// temporarily.
const acceptFile = "accept-loss"

// MissingError reports that a previously opened partition has no files. It matches
// ErrCorrupt. The partition is not recreated, so that an incomplete restore is not
// mistaken for an empty partition.
type MissingError struct {
	// Dir is where the partition should be.
	Dir string
}

func (e *MissingError) Error() string {
	return fmt.Sprintf("%s: its files are missing: stop the node and restore that directory from a backup; "+
		"or, if the records are permanently lost, let the partition start empty: mkdir -p %[1]s && touch %[1]s/%s, and start the node again", e.Dir, acceptFile)
}

// Is matches ErrCorrupt.
func (e *MissingError) Is(target error) bool { return target == ErrCorrupt }

// MakeLog durably creates a partition's files so that ReopenLog finds them. It leaves an
// existing partition unchanged.
func (d *Disk) MakeLog(topicID [16]byte, partition int32) error {
	id := TopicPartition{topicID, partition}
	l := newLog(d, id, Config{}.withDefaults())
	if err := l.dir.create(false); err != nil {
		return fmt.Errorf("create log %v: %w", id, d.ioError(err))
	}
	names, err := d.o.FS.List(l.dir.path)
	if err != nil {
		return fmt.Errorf("create log %v: %w", id, err)
	}
	// Any file means that the log already exists.
	if len(names) > 0 {
		return nil
	}
	r := &recovery{l: l, fsys: d.o.FS, sizes: map[int64]int64{}}
	if err := r.create(0); err != nil {
		return fmt.Errorf("create log %v: %w", id, d.ioError(err))
	}
	return nil
}

// acceptLoss lets a log that had records start empty, on an operator's request or after
// an interrupted reset. It removes the checkpoint and the saved durable end.
func (r *recovery) acceptLoss() error {
	if !r.l.reloading {
		r.l.disk.o.Logger.Warn("a partition whose segments are missing begins empty, as the file "+acceptFile+" in it says", "log", r.l.id.String())
	}
	r.cp = nil
	r.journalDurable = 0
	r.durable = 0
	if err := r.fsys.Remove(r.l.dir.file(durableFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return onDisk("remove "+durableFile, err)
	}
	return r.l.dir.removeCheckpoint()
}

// removeAcceptFile removes acceptFile after use, so that it cannot hide a later loss.
func (r *recovery) removeAcceptFile() error {
	if !r.report.Accepted {
		return nil
	}
	rs := &r.l.disk.replicas
	if !r.l.reloading { // first, or a crash would undo the acceptance
		rs.forget(r.l.id)
		if err := rs.save(); err != nil {
			return err
		}
	}
	if err := r.fsys.Remove(r.l.dir.file(acceptFile)); err != nil {
		return onDisk("remove "+acceptFile, err)
	}
	return onDisk("sync directory", r.fsys.SyncDir(r.l.dir.path))
}
