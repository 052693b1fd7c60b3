package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// readJournal reads the journal. One that cannot be replayed is ErrRefused.
func readJournal(fsys vfs.FS, dir string) (*journal.Contents, error) {
	j, err := journal.Read(fsys, dir)
	if errors.Is(err, segment.ErrDamaged) {
		return nil, dirError(dir, "has a damaged journal (%v): acknowledged batches are in it; restore the directory from a backup, "+
			"or move %s away to start with what the partitions themselves hold", err, journal.Dir)
	}
	return j, dirFileError(dir, err)
}

// replayJournal restores lost appends to their segments and clears the journal, before
// any log opens. It is safe to interrupt and repeat, as it skips batches that a log
// already has.
func (d *Disk) replayJournal(j *journal.Contents) error {
	ids := slices.SortedFunc(maps.Keys(j.Logs), func(a, b journal.Key) int { return compareLogs(TopicPartition(a), TopicPartition(b)) })
	var calls []func() error
	for _, id := range ids {
		calls = append(calls, func() error { return d.replayLog(TopicPartition(id), j.Logs[id]) })
	}
	if err := runAll(calls, d.o.SyncParallel); err != nil {
		return fmt.Errorf("replay journal: %w", err)
	}
	if len(ids) > 0 {
		d.o.Logger.Info("the journal was replayed after a crash", "dir", d.o.Dir, "rounds", j.Rounds(), "logs", len(ids))
	}
	return journal.Clear(d.o.FS, d.o.Dir)
}

// replayLog recovers a log with its journal entries. A damaged log is left untouched and
// its entries are quarantined for an operator.
func (d *Disk) replayLog(id TopicPartition, entries []journal.Entry) error {
	if _, err := d.o.FS.Stat(d.dirOf(id).path); errors.Is(err, fs.ErrNotExist) {
		return nil // deleted
	} else if err != nil {
		return err
	}
	l := newLog(d, id, Config{}.withDefaults())
	l.existed = true
	err := l.recover(entries)
	if err == nil {
		d.mu.Lock()
		d.replayed[id] = l
		d.mu.Unlock()
		return nil
	}
	if !errors.Is(err, ErrCorrupt) {
		return d.ioError(err)
	}
	if err := l.dir.writeDurableEnd(knownEnd(entries)); err != nil {
		return d.ioError(err)
	}
	kept, kerr := l.dir.quarantineEntries(entries)
	d.o.Logger.Error("a partition is damaged; its journal entries were moved to quarantine", "log", id.String(), "kept", kept, "error", err)
	return d.ioError(kerr)
}

// takeReplayed returns the log that replay recovered, or nil if there is none or it was
// indexed at a different interval.
func (d *Disk) takeReplayed(id TopicPartition, c *Config) *Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.replayed[id]
	delete(d.replayed, id)
	if l == nil || l.cfg.Load().IndexInterval != c.IndexInterval {
		return nil
	}
	l.cfg.Store(c)
	return l
}

// applyJournalBounds raises the known durable end: the segments must have everything
// below an entry that does not continue the previous one.
func (r *recovery) applyJournalBounds() error {
	end := int64(-1)
	for i := range r.journal {
		e := &r.journal[i]
		if e.Base > end && !e.InLastRound {
			r.journalDurable = max(r.journalDurable, e.Base)
		}
		end = e.End
	}
	r.durable = max(r.durable, r.journalDurable)
	return nil
}

// knownEnd returns the offset below which the entries were certainly durable.
func knownEnd(entries []journal.Entry) (end int64) {
	for i := range entries {
		if e := &entries[i]; !e.InLastRound {
			end = max(end, e.End)
		}
	}
	return end
}

var errShort = errors.New("the segments end below the durable offset")

// replay appends the journaled batches that the segments lack. It never rolls; positions
// still fit in 32 bits because the journal is far smaller than the segment size limit.
func (r *recovery) replay() (err error) {
	l := r.l
	s := l.lastSegment()
	if l.end < r.journalDurable {
		return &CorruptError{File: s.path + segment.LogSuffix, Position: s.Size, Durable: r.journalDurable, Cause: errShort}
	}
	var f vfs.File
	defer func() {
		if f != nil {
			err = errors.Join(err, onDisk("close segment", f.Close()))
		}
	}()
	for i := range r.journal {
		e := &r.journal[i]
		if e.Base > l.end {
			// The round's segment sync never completed, so these entries were not acknowledged.
			kept, err := l.dir.quarantineEntries(r.journal[i:])
			l.disk.o.Logger.Warn("unacknowledged journal entries of a partition were moved to quarantine",
				"log", l.id.String(), "offset", l.end, "kept", kept)
			return onDisk("quarantine journal", err)
		}
		data, err := e.Read()
		if err != nil {
			return err
		}
		if f, err = r.append(f, s, data); err != nil {
			return err
		}
	}
	return nil
}

// append writes an entry's missing batches to the last segment.
func (r *recovery) append(f vfs.File, s *logSegment, data []byte) (vfs.File, error) {
	l := r.l
	interval := l.cfg.Load().IndexInterval
	for len(data) > 0 {
		h, err := record.Check(data, record.Limits{Sparse: true})
		if err != nil {
			return f, &CorruptError{File: journal.Dir, Durable: l.end, Cause: err}
		}
		raw := data[:h.Size()]
		data = data[h.Size():]
		if h.LastOffset() < l.end {
			continue
		}
		var marker record.Control
		if h.Control() && h.Count > 0 {
			if marker, err = record.ParseControl(raw); err != nil {
				return f, &CorruptError{File: journal.Dir, Durable: l.end, Cause: err}
			}
		}
		if err := r.checkEpoch(&h); err != nil {
			return f, &CorruptError{File: journal.Dir, Durable: l.end, Cause: err}
		}
		if f == nil {
			if f, err = r.fsys.OpenAppend(s.path + segment.LogSuffix); err != nil {
				return nil, onDisk("open segment", err)
			}
		}
		if _, err := f.Write(raw); err != nil {
			return f, onDisk("replay journal into segment", err)
		}
		l.apply(s, &h, marker, interval, time.Now().UnixMilli())
		r.sizes[s.Base] = s.Size
		r.report.Replayed += int64(h.Size())
	}
	return f, nil
}

// readDurable loads what writeDurableEnd saved, which keeps the log out of service until
// its directory is restored.
func (r *recovery) readDurable() (err error) {
	if r.journalDurable, err = r.l.dir.readOffset(durableFile, segment.KindDurable); err != nil {
		return r.corrupt(durableFile, err)
	}
	r.durable = max(r.durable, r.journalDurable)
	return nil
}
