package txn

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/core"
)

// Markers is a core.Send message: the host writes them and returns MarkersWritten.
type Markers struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	// Stamp names the decision, with the leader epoch of the coordinator's partition.
	Stamp
	Commit bool
	// Version is 2 if the markers' epoch is higher than that of the data, else 1.
	Version    int16
	Partitions []TopicPartition
	// Attempt counts the earlier attempts.
	Attempt int
}

// MarkersWritten is the input that lists the markers that could not be written. The rest
// are committed, or their partition was deleted.
type MarkersWritten struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Missing         []TopicPartition
}

// sendMarkers sends the outstanding markers once the prepare record is committed.
func (c *Core) sendMarkers(t *transaction) {
	if !t.state.prepared() {
		return
	}
	version := t.version
	if t.lastEpoch == math.MaxInt16 {
		version = 1 // the epoch could not be bumped
	}
	m := Markers{TransactionalID: t.id, ProducerID: t.pid, ProducerEpoch: t.epoch,
		Stamp: c.stamp(t), Commit: t.state == PrepareCommit, Version: version,
		Partitions: slices.Clone(t.unmarked), Attempt: t.attempt}
	c.token++
	c.out.AddAfter(t.token, core.Send{Token: c.token, Message: m})
}

func (c *Core) markersWritten(in MarkersWritten) {
	t := c.txns[in.TransactionalID]
	if t == nil || !t.state.prepared() || t.pid != in.ProducerID || t.epoch != in.ProducerEpoch {
		return // the transaction is already complete
	}
	if len(in.Missing) == 0 {
		c.complete(t)
		return
	}
	t.unmarked = in.Missing
	t.attempt++
	backoff := wait.Backoff{First: c.cfg.RetryMin, Max: c.cfg.RetryMax}
	c.timers.Set(timerKey{markerTimer, t.id}, c.now+backoff.Delay(t.attempt-1))
}

// complete finishes a prepared transaction whose markers are all written.
func (c *Core) complete(t *transaction) {
	if t.state == PrepareCommit {
		t.state = CompleteCommit
	} else {
		t.state = CompleteAbort
	}
	t.partitions, t.unmarked = nil, nil
	c.rotate(t)
	c.write(t)
	c.unpark(t)
}

// begin starts the timers after replay and resumes prepared transactions.
func (c *Core) begin() {
	c.begun = true
	for _, id := range c.sortedIDs() {
		t := c.txns[id]
		switch {
		case t.state.prepared():
			t.unmarked = slices.Clone(t.partitions)
			c.sendMarkers(t)
		case t.state == Ongoing:
			// The clock may have jumped: never wait longer than the full timeout.
			left := min(max(t.startMs+int64(t.timeoutMs)-c.wall(), 0), int64(t.timeoutMs))
			c.timers.Set(timerKey{abortTimer, id}, c.now+time.Duration(left)*time.Millisecond)
		}
	}
	c.timers.Set(timerKey{kind: expiryTimer}, c.now+expiryInterval)
}
