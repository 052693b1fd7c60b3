package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/journal"
)

// forgetting is a caller who waits until no replay will find what the journal has
// of some logs.
type forgetting struct {
	ids  []TopicPartition
	done chan error // of capacity 1
}

// maxForgotten bounds the logs of one forgetting, so that their entries fit into a
// record of the smallest journal.
const maxForgotten = 256

// forget voids all entries of some logs, durably, also those of appends that are on
// their way to the journal; who calls it makes sure that no further ones come. The
// logs' segments are synced, or their directories are gone.
func (c *committer) forget(ids ...TopicPartition) error {
	if c.journal == nil {
		return nil // replay has emptied it
	}
	for some := range slices.Chunk(ids, maxForgotten) {
		if err := c.forgetSome(some); err != nil {
			return err
		}
	}
	return nil
}

func (c *committer) forgetSome(ids []TopicPartition) error {
	f := forgetting{ids, make(chan error, 1)}
	c.mu.Lock()
	c.forgets = append(c.forgets, f)
	c.mu.Unlock()
	c.poke()
	select {
	case err := <-f.done:
		return err
	case <-c.done:
		return fmt.Errorf("void the journal of %v: %w", ids[0], ErrClosed)
	}
}

// answer ends the wait of who needed the round.
func answer(forgets []forgetting, err error) {
	for _, f := range forgets {
		f.done <- err
	}
}

// voids adds what is to be forgotten to a record. What replay would not find
// anyway, nor find in this record, is left out.
func (c *committer) voids(rec *journal.Record, forgets []forgetting, logs []roundLog) {
	if len(forgets) == 0 {
		return
	}
	staged := make(map[TopicPartition]bool, len(logs))
	for i := range logs {
		if logs[i].stagedEnd >= 0 {
			staged[logs[i].log.id] = true
		}
	}
	for _, f := range forgets {
		for _, id := range f.ids {
			if staged[id] || c.journal.IsLive(journal.Key(id)) {
				rec.Void(journal.Key(id))
			}
		}
	}
}
