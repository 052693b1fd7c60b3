package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
)

// deliver distributes a response to the cursors. It returns only top-level errors.
func (l *fetchLoop) deliver(resp *kmsg.FetchResponse, parts []fetching, memory *fetchMemory) error {
	if err := brokerError(resp.ErrorCode, nil, "fetch"); err != nil {
		return err
	}
	received := matchAnswers(resp, parts)
	l.quiet++
	if received > 0 {
		l.quiet = 0
	}
	for i := range parts {
		p := &parts[i]
		switch a := p.answer; {
		case a == nil:
		case a.ErrorCode == 0:
			var owner recycler
			a.RecordBatches, owner = memory.lend(a.RecordBatches, received)
			p.got, p.err = l.f.read(p, owner)
		case a.ErrorCode == kerr.OffsetOutOfRange.Code:
			l.f.completeRange(p.c.Partition, a)
		}
	}
	next := l.input.Next(received > 0, !l.full && !slices.ContainsFunc(parts, fetching.behind))
	l.handOver(parts, received, next != nil)
	l.enterRound(next)
	return nil
}

// matchAnswers finds the answer for each part, and returns the size of all records.
func matchAnswers(resp *kmsg.FetchResponse, parts []fetching) (received int) {
	asked := make(map[TopicPartition]*fetching, len(parts))
	names := map[[16]byte]string{}
	for i, p := range parts {
		asked[p.c.Partition] = &parts[i]
		names[p.c.topicID] = p.c.Partition.Topic
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := cmp.Or(t.Topic, names[t.TopicID])
		for j := range t.Partitions {
			a := &t.Partitions[j]
			received += len(a.RecordBatches)
			if p := asked[TopicPartition{name, a.Partition}]; p != nil {
				p.answer = a
			}
		}
	}
	return received
}

// behind reports whether the partition may have committed records beyond the response. A range always counts as behind:
// it is no steady input, even if it ends where the partition does.
func (p fetching) behind() bool {
	return p.got == nil || p.got.Next < p.got.LastStable || p.c.until != math.MaxInt64
}

// handOver queues the results of a response. holds is set if the next fetch is held.
func (l *fetchLoop) handOver(parts []fetching, received int, holds bool) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	// A busy partition must not wake a pipeline's other readers with each response. They poll, or follow the rounds.
	onlyNews := l.f.o.Pacer != nil && received > 0 && l.round == nil && !holds
	starved := false
	for _, p := range parts {
		c := p.c
		c.inFlight = false
		c.held = holds
		if p.answer == nil || p.seeks != c.seeks || c.closed {
			continue
		}
		first, end := c.seenAt.IsZero(), c.end
		if !c.accept(p.answer, received, p.got, p.err) {
			continue
		}
		switch {
		case p.got.Next == c.next && onlyNews && !first && end == c.end:
			continue
		case len(p.got.Batches) == 0:
		case p.behind():
			starved = starved || !first && (c.waiting || l.f.waiting)
		case l.round != nil && c.waiting:
			l.round.Add()
			c.round = l.round
		}
		c.push(p.got)
	}
	if starved {
		l.f.grow()
	}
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
// records in the whole response. It reports whether got is a result for the reader.
func (c *Cursor) accept(a *kmsg.FetchResponseTopicPartition, received int, got *Fetched, err error) bool {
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
		return len(got.Batches) > 0 || got.Next > c.next || len(a.RecordBatches) == 0
	}
	return false
}

// resize grows the fetch size until a batch fits, and keeps it while batches stay that
// large. Some brokers truncate an oversized batch; others omit it, as they do when the
// response is full. Ours counts the spare capacity of its buffers too, which is up to a quarter.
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
	case got.From < a.HighWatermark && received+received/4+int(c.fetchBytes()) <= int(c.f.o.MaxBytes):
		c.large = max(c.large, min(c.fetchBytes()*2, c.f.o.PartitionMaxBytes))
	}
}

// read splits a partition's record data into batches, and filters out the invisible ones.
func (f *Fetcher) read(p *fetching, owner recycler) (*Fetched, error) {
	a := p.answer
	got := &Fetched{
		Partition: p.c.Partition, From: p.offset, Next: p.offset,
		HighWatermark: a.HighWatermark, LastStable: a.LastStableOffset, LogStart: a.LogStartOffset,
		Bytes: len(a.RecordBatches), decompressBytes: f.o.DecompressBytes,
		buffer: a.RecordBatches, recycler: owner, unverified: !p.suspect,
	}
	var aborted *abortedFilter
	if f.o.Isolation == ReadCommitted && len(a.AbortedTransactions) > 0 {
		aborted = newAbortedFilter(a.AbortedTransactions)
	}
	if err := got.split(a.RecordBatches, aborted); err != nil {
		return nil, err
	}
	got.AtEnd = got.Next >= got.HighWatermark
	return got, nil
}
