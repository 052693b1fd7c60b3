package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// What the next round may write to the journal is copied at append time: reading a
// thousand segments back would cost more than the journal saves. The copy lives
// from the append to the end of the round after it, and is bounded twice; what
// does not fit has its segment synced instead.
const (
	// maxStagedAppend is the largest append that is copied. Above it writing the
	// bytes twice costs as much as syncing one more file.
	maxStagedAppend = 32 << 10
	// maxStaged bounds a round. While rounds do not go to the journal, staging is
	// only there to notice that they should: maxStagedIdle is enough for that.
	maxStaged     = 2 << 20
	maxStagedIdle = 64 << 10
)

// Rounds go to the journal from journalFrom logs with small appends on, and stay
// with it while there are journalStay. A record costs about as much as one segment
// (docs/durability.md has the table), so it is ahead from two on; but what hardly
// gains by it should not need its files. The two numbers differ because rounds are
// shorter with the journal and so find fewer logs each.
const (
	journalFrom = 3
	journalStay = 2
)

// stage queues the log for the next round and copies the planned batches, which are in
// the segment and shown, for the journal. base is where the log ended before them.
// Needs writing, so that entries of a log are in its order.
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

// shouldJournal decides for a round in which that many logs have all their appends staged.
func (c *committer) shouldJournal(staged int) bool {
	from := journalFrom
	switch {
	case c.journal.Disabled() || staged == 0: // a round that only tells changes no mind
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
		HasSpace:  func(bytes int64) bool { return d.free.Load() >= d.o.MinFreeBytes+uint64(bytes) },
		Allocated: d.consumeSpace,
		Transient: isTransient,
		Fail:      func(err error) { _ = d.fail(err) },
	})
}

// voidRequest is a caller who waits until no replay will find what the journal has
// of some logs.
type voidRequest struct {
	ids  []TopicPartition
	done chan error // of capacity 1
}

// maxVoided bounds the logs of one forgetting, so that their entries fit into a
// record of the smallest journal.
const maxVoided = 256

// void voids all entries of some logs, durably, also those of appends that are on
// their way to the journal; who calls it makes sure that no further ones come. The
// logs' segments are synced, or their directories are gone.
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

// finishVoids ends the wait of who needed the round.
func finishVoids(voids []voidRequest, err error) {
	for _, f := range voids {
		f.done <- err
	}
}

// addVoids adds what is to be forgotten to a record. What replay would not find
// anyway, nor find in this record, is left out.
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
