package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/record"
)

// pollWithWaiters is the maximum wait while one of the broker's cursors lacks buffer
// space. It is short because that cursor cannot be fetched until the poll returns.
const pollWithWaiters = 5 * time.Millisecond

// A loop that has had idleAfter empty responses in a row asks less often. Records still end its fetch at once, but
// a new cursor waits for it, so a new one, or a change in their number, starts the count again.
const (
	idleAfter   = 30
	idleMaxWait = time.Second // less than staleAfter
)

// fetchLoop keeps one Fetch in flight at one broker.
type fetchLoop struct {
	f      *Fetcher
	broker int32
	wake   wait.Signal
	turn   int // rotates the partitions, so that MaxBytes starves none
	quiet  int // responses in a row without records
	asked  int // partitions in the last request
}

// fetching is a cursor's state at the time a fetch was sent.
type fetching struct {
	c      *Cursor
	seeks  int
	offset int64
}

func (l *fetchLoop) run() {
	for b := (backoff{}); ; {
		req, parts := l.build()
		if len(parts) == 0 {
			select {
			case <-l.wake:
				continue
			case <-l.f.ctx.Done():
				return
			}
		}
		resp, memory, err := fetch(l.f.ctx, l.f.c.cluster.Broker(l.broker), req)
		if err == nil {
			err = l.deliver(resp, parts, memory)
			memory.Recycle(nil)
		}
		if err == nil {
			b = backoff{}
			continue
		}
		l.failed(parts)
		if b.wait(l.f.ctx) != nil {
			return
		}
	}
}

// build returns a request for all fetchable cursors of this broker.
func (l *fetchLoop) build() (*kmsg.FetchRequest, []fetching) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	var mine []*Cursor
	waiting := false
	for _, c := range l.f.cursors {
		if c.leader != l.broker || c.paused || c.err != nil || c.next >= c.until {
			continue
		}
		if c.fetchable() {
			mine = append(mine, c)
		} else {
			waiting = true
		}
	}
	if len(mine) == 0 {
		return nil, nil
	}
	slices.SortFunc(mine, func(a, b *Cursor) int { return comparePartitions(a.Partition, b.Partition) })
	l.turn = (l.turn + 1) % len(mine)
	mine = append(mine[l.turn:len(mine):len(mine)], mine[:l.turn]...)

	if len(mine) != l.asked || slices.ContainsFunc(mine, func(c *Cursor) bool { return c.seenAt.IsZero() }) {
		l.quiet, l.asked = min(l.quiet, 1), len(mine)
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis = int32(l.maxWait(waiting).Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = l.f.o.MaxBytes
	req.IsolationLevel = int8(l.f.o.Isolation)
	req.SessionEpoch = -1 // no fetch session
	parts := make([]fetching, 0, len(mine))
	for _, c := range mine {
		c.inFlight = true
		parts = append(parts, fetching{c, c.seeks, c.next})
		appendPartition(req, c)
	}
	return req, parts
}

// maxWait returns how long the broker may hold the next fetch. waiting is set if a cursor lacks buffer space.
func (l *fetchLoop) maxWait(waiting bool) time.Duration {
	longest := l.f.o.MaxWait
	switch {
	case waiting || longest < 0:
		return min(longest, pollWithWaiters)
	case l.quiet == 0:
		return longest
	case l.quiet >= idleAfter && longest == defaultMaxWait:
		longest = idleMaxWait
	}
	return min(longest, wait.ToTick(longest)+time.Millisecond) // rounded up, or the fetch would end just before its tick
}

func comparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func appendPartition(req *kmsg.FetchRequest, c *Cursor) {
	n := len(req.Topics)
	if n == 0 || req.Topics[n-1].Topic != c.Partition.Topic {
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.TopicID = c.Partition.Topic, c.topicID
		req.Topics = append(req.Topics, t)
		n++
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = c.Partition.Partition
	p.CurrentLeaderEpoch = c.epoch
	p.FetchOffset = c.next
	p.PartitionMaxBytes = c.fetchBytes()
	p.LogStartOffset = -1
	req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, p)
}

// failed hands the cursors of a failed fetch back to the locator.
func (l *fetchLoop) failed(parts []fetching) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	for _, p := range parts {
		p.c.inFlight = false
		p.c.forgetLeader()
	}
}

// deliver distributes a response to the cursors. It returns only top-level errors.
func (l *fetchLoop) deliver(resp *kmsg.FetchResponse, parts []fetching, memory *fetchMemory) error {
	if err := brokerError(resp.ErrorCode, nil, "fetch"); err != nil {
		return err
	}
	answers := map[TopicPartition]*kmsg.FetchResponseTopicPartition{}
	names := map[[16]byte]string{}
	for _, p := range parts {
		names[p.c.topicID] = p.c.Partition.Topic
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := cmp.Or(t.Topic, names[t.TopicID])
		for j := range t.Partitions {
			answers[TopicPartition{name, t.Partitions[j].Partition}] = &t.Partitions[j]
		}
	}
	received := 0
	for _, a := range answers {
		received += len(a.RecordBatches)
	}
	l.quiet++
	if received > 0 {
		l.quiet = 0
	}
	for _, p := range parts {
		var got *Fetched
		var err error
		a := answers[p.c.Partition]
		if a != nil && a.ErrorCode == 0 {
			var owner recycler
			a.RecordBatches, owner = memory.lend(a.RecordBatches, received)
			got, err = l.f.read(p, a, owner) // outside of the lock: it checks every byte
		} else if a != nil && a.ErrorCode == kerr.OffsetOutOfRange.Code {
			l.f.completeRange(p.c.Partition, a)
		}
		l.f.mu.Lock()
		p.c.inFlight = false
		if a != nil && p.seeks == p.c.seeks && !p.c.closed {
			p.c.accept(a, received, got, err)
		}
		l.f.mu.Unlock()
	}
	return nil
}

// rangeTimeout bounds the lookup of the log's range for an out-of-range error.
const rangeTimeout = 5 * time.Second

// completeRange looks up the log's range if an out-of-range response omits it, as Kafka's does.
func (f *Fetcher) completeRange(tp TopicPartition, a *kmsg.FetchResponseTopicPartition) {
	ctx, cancel := context.WithTimeout(f.ctx, rangeTimeout)
	defer cancel()
	for at, offset := range map[OffsetSpec]*int64{Earliest: &a.LogStartOffset, HighWatermark: &a.HighWatermark} {
		if *offset >= 0 {
			continue
		}
		if found, err := f.c.ListOffsets(ctx, at, tp); err == nil {
			*offset = found[tp]
		}
	}
}

// accept handles one partition's response; f.mu is held. received is the size of all
// records in the whole response.
func (c *Cursor) accept(a *kmsg.FetchResponseTopicPartition, received int, got *Fetched, err error) {
	switch {
	case a.ErrorCode == kerr.OffsetOutOfRange.Code:
		c.fail(&OffsetOutOfRangeError{Partition: c.Partition, Offset: c.next, LogStart: a.LogStartOffset, End: a.HighWatermark})
	case a.ErrorCode == kerr.KafkaStorageError.Code:
		c.forgetLeader()
		if err := c.f.c.unreadable(c.Partition, &c.unreadableSince); err != nil {
			c.fail(err)
		}
	case retriable(a.ErrorCode):
		c.forgetLeader()
	case a.ErrorCode != 0:
		c.fail(brokerError(a.ErrorCode, nil, "fetch %s at offset %d", c.Partition, c.next))
	case errors.Is(err, record.ErrCorrupt):
		c.fail(fmt.Errorf("fetch %s at offset %d: %w: the batch there is damaged, on the broker's disk or in transit; resume from a later offset, or restore the partition from a backup", c.Partition, c.next, err))
	case err != nil:
		c.fail(fmt.Errorf("fetch %s at offset %d: %w", c.Partition, c.next, err))
	default:
		// A new leader's high watermark may briefly be behind its predecessor's.
		c.end = max(c.end, a.HighWatermark)
		c.seenAt = time.Now()
		c.retries = backoff{}
		if got.Next > c.next || got.Next >= a.LastStableOffset {
			c.unreadableSince = time.Time{}
		} else if c.unreadableSince.IsZero() { // a broker that waits for its tier sends empty responses
			c.unreadableSince = c.seenAt
		}
		c.resize(got, a, received)
		if len(got.Batches) > 0 || got.Next > c.next || len(a.RecordBatches) == 0 {
			c.push(got)
		}
	}
}

// resize grows the fetch size until a batch fits, and keeps it while batches stay that
// large. Some brokers truncate an oversized batch; others omit it, as they do when the
// response is full.
func (c *Cursor) resize(got *Fetched, a *kmsg.FetchResponseTopicPartition, received int) {
	switch {
	case got.Next > got.From:
		if c.large > 0 {
			c.large = 0
			for _, b := range got.Batches {
				c.large = max(c.large, int32(len(b)))
			}
		}
	case len(a.RecordBatches) > 0:
		c.large = min(c.fetchBytes()*2, maxPartitionBytes)
	case got.From < a.HighWatermark && received+int(c.fetchBytes()) <= int(c.f.o.MaxBytes):
		c.large = max(c.large, min(c.fetchBytes()*2, c.f.o.PartitionMaxBytes))
	}
}

// read validates a partition's record data and filters out invisible batches.
func (f *Fetcher) read(p fetching, a *kmsg.FetchResponseTopicPartition, owner recycler) (*Fetched, error) {
	got := &Fetched{
		Partition: p.c.Partition, From: p.offset, Next: p.offset,
		HighWatermark: a.HighWatermark, LastStable: a.LastStableOffset, LogStart: a.LogStartOffset,
		Bytes: len(a.RecordBatches), decompressBytes: f.o.DecompressBytes,
		buffer: a.RecordBatches, recycler: owner,
	}
	var aborted *abortedFilter
	if f.o.Isolation == ReadCommitted {
		aborted = newAbortedFilter(a.AbortedTransactions)
	}
	if err := got.split(a.RecordBatches, aborted); err != nil {
		return nil, err
	}
	got.AtEnd = got.Next >= got.HighWatermark
	return got, nil
}
