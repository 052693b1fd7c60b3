package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// Appends are staged (copied) for the journal as they happen, because reading a thousand
// segments back would cost more than the journal saves. A copy lives until the next round
// ends. An append that exceeds either limit gets a segment sync instead.
const (
	// maxStagedAppend is the largest append that is copied. Above it writing the
	// bytes twice costs as much as syncing one more file.
	maxStagedAppend = 32 << 10
	// maxStaged limits a round. While the journal is not in use, staging only serves to
	// detect that it would pay off, and maxStagedIdle is enough.
	maxStaged     = 2 << 20
	maxStagedIdle = 64 << 10
)

// Journaling starts when a round has journalFrom fully staged logs and continues while
// rounds have journalStay. A record costs about one segment sync (see
// docs/internals/durability.md), so it wins from two logs, but a marginal gain is not worth the
// files. The thresholds differ because journaled rounds are shorter and so collect fewer
// logs.
const (
	journalFrom = 3
	journalStay = 2
)

// stage queues the log for the next round and copies its just published batches for the
// journal. base is the previous log end. Requires writing, which keeps entries in log
// order.
func (c *committer) stage(l *Log, planned []plannedBatch, batches []byte, origin Origin, base int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enqueue(l)
	if c.journal == nil {
		return
	}
	first, last := &planned[0].header, &planned[len(planned)-1].header
	if l.commit.unstaged || len(batches) > maxStagedAppend || c.staged.SizeWith(batches) > c.stageLimit {
		l.commit.unstaged = true
		return
	}
	if l.commit.stagedEnd < 0 {
		l.commit.stagedBase = base
	}
	copied := c.staged.Add(journal.Key(l.id), first.LeaderEpoch, base, batches)
	if origin != Replication {
		for i := range planned {
			p := &planned[i]
			p.header.Put(copied)
			copied = copied[len(p.raw):]
		}
	}
	l.commit.stagedEnd = last.LastOffset() + 1
}

// mayDefer reports whether the log's appends are staged, with room for more. Any others should be synced
// while the next are written.
func (c *committer) mayDefer(l *Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.journal != nil && !l.commit.unstaged && c.staged.SizeWith(nil) < c.stageLimit/2
}

// shouldJournal reports whether to journal a round with this many fully staged logs.
func (c *committer) shouldJournal(staged int) bool {
	from := journalFrom
	switch {
	case c.journal.Disabled() || staged == 0: // such a round does not change the mode
		return false
	case c.d.o.Journal == JournalOn:
		from = 1
	case c.journaling:
		from = journalStay
	}
	c.journaling = staged >= from
	return c.journaling
}

// newJournal returns the disk's journal.
func newJournal(d *Disk) *journal.Journal {
	return journal.New(journal.Options{
		FS: d.o.FS, DataDir: d.o.Dir, FileBytes: d.o.JournalFileBytes, Files: d.o.JournalFiles,
		Eager: d.o.Journal == JournalOn, Logger: d.o.Logger,
		Wake:      func() { d.flusher.notify() },
		HasSpace:  func(bytes int64) bool { return d.space.free.Load() >= d.o.MinFreeBytes+uint64(bytes) },
		Allocated: d.space.consume,
		Transient: isTransient,
		Fail:      func(err error) { _ = d.fail(err) },
	})
}

// voidRequest asks the commit loop to void the journal entries of some logs.
type voidRequest struct {
	ids  []TopicPartition
	done chan error // capacity 1
}

// maxVoided limits the logs per voidRequest, so that it fits a record of the smallest journal.
const maxVoided = 256

// void durably voids all journal entries of the logs, including staged ones. The caller
// must block further appends, and must have synced the segments or renamed the
// directories.
func (c *committer) void(ids ...TopicPartition) error {
	if c.journal == nil {
		return nil // replay has emptied it
	}
	for some := range slices.Chunk(ids, maxVoided) {
		if err := c.voidChunk(some); err != nil {
			return err
		}
	}
	return nil
}

func (c *committer) voidChunk(ids []TopicPartition) error {
	f := voidRequest{ids, make(chan error, 1)}
	c.mu.Lock()
	c.voids = append(c.voids, f)
	c.mu.Unlock()
	c.notify()
	select {
	case err := <-f.done:
		return err
	case <-c.done:
		return fmt.Errorf("void the journal of %v: %w", ids[0], ErrClosed)
	}
}

// finishVoids completes the requests with err.
func finishVoids(voids []voidRequest, err error) {
	for _, f := range voids {
		f.done <- err
	}
}

// addVoids adds void entries for the requested logs that have live or staged entries.
func (c *committer) addVoids(rec *journal.Record, voids []voidRequest, logs []roundLog) {
	if len(voids) == 0 {
		return
	}
	staged := make(map[TopicPartition]bool, len(logs))
	for i := range logs {
		if logs[i].stagedEnd >= 0 {
			staged[logs[i].log.id] = true
		}
	}
	for _, f := range voids {
		for _, id := range f.ids {
			if staged[id] || c.journal.IsLive(journal.Key(id)) {
				rec.Void(journal.Key(id))
			}
		}
	}
}
