package broker

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/wire"
)

// collect reads until it has MinBytes, the wait expires or a partition reports an error.
//
// Rereading everything after each append could read a gigabyte to collect a megabyte. So
// each partition continues where it stopped, and is read only if it has new records. No
// goroutine is started: partitions call back, and the handler sleeps on one channel.
func (f *fetchState) collect(ctx context.Context) error {
	limit := min(int(max(f.req.MaxBytes, 0)), f.c.fetchLimit(maxFetchBytes))
	l, err := f.c.server.ResponseMemory.ReserveUpTo(ctx, int64(max(limit, server.ChunkBytes)))
	if err != nil {
		return err
	}
	f.available = int(l.Size())
	for i := range f.parts {
		f.read(&f.parts[i], limit)
	}
	l.Shrink(l.Size() - int64(f.available))
	f.c.Hold(l)

	wait := min(time.Duration(max(f.req.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait)
	if f.enough() || wait == 0 {
		return nil
	}
	f.c.uncharged(func() { err = f.wait(ctx, wait, limit) })
	return err
}

// enough reports whether the response should be sent now.
func (f *fetchState) enough() bool {
	return f.complete || f.bytes+f.spare >= int(f.req.MinBytes) || len(f.parts) == 0
}

// wait reads new records as they arrive, until there are enough or d has passed.
func (f *fetchState) wait(ctx context.Context, d time.Duration, limit int) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	wake := make(chan struct{}, 1)
	w := make([]partitionWatch, len(f.parts))
	defer func() {
		for i := range w {
			w[i].stop()
		}
	}()
	for i := range f.parts {
		w[i].wake = wake
		w[i].start(&f.parts[i])
	}
	for !f.enough() {
		select {
		case <-wake:
		case <-timer.C:
			return nil
		case <-f.c.server.Closing():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		// Never wait for more memory: respond with what was read, and let the client
		// refetch.
		l, ok := f.c.server.ResponseMemory.TryReserve(int64(max(limit-f.bytes, server.ChunkBytes)), 0)
		if !ok {
			return nil
		}
		f.available = int(l.Size())
		for i := range f.parts {
			if w[i].fired.Load() {
				f.read(&f.parts[i], limit)
				w[i].start(&f.parts[i])
			}
		}
		l.Shrink(l.Size() - int64(f.available))
		f.c.Hold(l)
	}
	return nil
}

// partitionWatch wakes a long poll when its partition has new records.
type partitionWatch struct {
	watch  replica.Watch
	cancel func() bool // ends the wait for the tier
	fired  atomic.Bool
	wake   chan<- struct{}
}

func (w *partitionWatch) start(part *fetchPart) {
	w.stop()
	w.fired.Store(false)
	switch {
	case part.source == nil || part.full:
	case part.loading != nil:
		w.cancel = context.AfterFunc(part.loading, w.Wake)
	default:
		w.watch.Start(part.source, part.next, part.isolation, w)
	}
}

func (w *partitionWatch) stop() {
	w.watch.Stop()
	if w.cancel != nil {
		w.cancel()
	}
}

// Wake implements replica.Waker.
func (w *partitionWatch) Wake() {
	w.fired.Store(true)
	mailbox.Notify(w.wake)
}

// read adds a partition's records. An empty response gets at least one batch (KIP-74).
func (f *fetchState) read(part *fetchPart, limit int) {
	if part.source == nil {
		return
	}
	have := len(part.resp.RecordBatches)
	own, all := max(int(part.req.PartitionMaxBytes)-have, 0), max(min(limit-f.bytes, f.available, maxHiddenBytes-f.hiddenBytes), 0)
	first, from := f.bytes == 0 && f.hiddenBytes < maxHiddenBytes, part.next
	r, err := f.fetch(part, min(own, all), first)
	if r.NeedsBytes > 0 {
		r, err = f.c.fetchLarge(part.source, part.next, part.isolation, r)
	}
	if err == nil {
		r, err = f.hide(part, r)
	}
	if err != nil {
		f.fail(part, err)
		return
	}
	resp := part.resp
	resp.HighWatermark = r.HighWatermark
	resp.LastStableOffset = r.LastStable
	resp.LogStartOffset = r.LogStart
	if f.asked.level == replica.ReadCommitted {
		resp.AbortedTransactions = addAborted(resp.AbortedTransactions, r.Aborted)
	}
	if r.Unread != nil {
		f.stream(part, r.Unread)
		return
	}
	part.loading = r.Loading
	// The next object or the local log may lack an abort marker, after an unclean election. Clients
	// would then hide committed records that follow in the same response.
	f.complete = f.complete || r.Tiered
	if len(r.Batches) == 0 {
		switch end := visibleEnd(&r, part.isolation); {
		case part.next > from: // all were hidden, and the long poll reads on if there are more
			f.complete = f.complete || part.next >= end && have == 0
		case part.next >= end || r.Loading != nil:
		case r.NeedsBytes > 0:
			part.full = true
		case first: // compaction removed everything up to end
			part.next = end
		default:
			f.markFull(part, own, all)
		}
		return
	}
	f.bytes += len(r.Batches)
	f.available -= cap(r.Batches)
	if have == 0 {
		resp.RecordBatches = r.Batches
	} else {
		resp.RecordBatches = f.join(resp.RecordBatches, r.Batches)
	}
}

// fetch reads from a partition into a pooled buffer.
func (f *fetchState) fetch(part *fetchPart, maxBytes int, first bool) (replica.FetchResult, error) {
	out := f.c.buffers
	if out == nil {
		return part.source.FetchInto(callerBuffers{}, part.next, maxBytes, part.isolation, first)
	}
	out.resp, out.limit = f.resp, maxBytes
	if first {
		out.limit = f.available
	}
	out.streamFrom = math.MaxInt
	if f.c.ZeroCopy && len(part.resp.RecordBatches) == 0 {
		out.streamFrom = max(minStreamBytes, int(f.req.MinBytes)-f.bytes)
	}
	return part.source.FetchInto(out, part.next, maxBytes, part.isolation, first)
}

// fetchLarge reads a first batch that exceeds the reservation, and cannot be streamed from a file.
// It returns r if memory is short.
func (c *call) fetchLarge(source *replica.View, offset int64, isolation replica.Isolation, r replica.FetchResult) (replica.FetchResult, error) {
	l, ok := c.server.ResponseMemory.TryReserve(int64(min(r.NeedsBytes, maxFetchBytes)), 0) // a batch can exceed the whole budget
	if !ok {
		return r, nil
	}
	c.Hold(l)
	return source.FetchInto(callerBuffers{}, offset, 0, isolation, true)
}

// stream adds batches that the server will send from their file. The response is then not
// waited for any longer, so nothing is ever joined to them.
func (f *fetchState) stream(part *fetchPart, unread *storage.Stored) {
	head := make([]byte, record.HeaderSize)
	unread.Header.Put(head)
	f.c.Streams.Add(&wire.Stream{Head: head, Size: unread.Size, Source: unread})
	part.resp.RecordBatches = head
	part.next = unread.Next
	part.unread = unread
	f.c.buffers.unread = append(f.c.buffers.unread, unread)
	f.bytes += unread.Size
	if unread.Size > f.c.buffers.limit {
		f.available -= server.ChunkBytes
	} else {
		f.available -= unread.Size // as if buffered, so that a slow client is evicted just as soon
	}
	f.complete = true
}

// join concatenates the records of two reads.
func (f *fetchState) join(first, second []byte) []byte {
	both := append(append(buffers.Get(len(first) + len(second))[:0], first...), second...)
	buffers.Put(first, f.c.opts.Strict)
	buffers.Put(second, f.c.opts.Strict)
	return both
}

// visibleEnd returns the last stable offset or the high watermark, by isolation level.
func visibleEnd(r *replica.FetchResult, isolation replica.Isolation) int64 {
	if isolation == replica.ReadCommitted {
		return r.LastStable
	}
	return r.HighWatermark
}

// markFull stops waiting for a partition whose next batch does not fit. own and all are the
// bytes left in the partition's and the response's limit. A full response is sent. A full
// partition counts its whole limit towards MinBytes, as in Kafka, which truncates the last
// batch; otherwise a client whose minimum equals its maximum would always wait.
func (f *fetchState) markFull(part *fetchPart, own, all int) {
	if all <= own {
		f.complete = true
	} else if !part.full {
		f.spare += own
	}
	part.full = true
}

// addAborted merges the aborted transactions of two reads. The result is never nil.
func addAborted(list []kmsg.FetchResponseTopicPartitionAbortedTransaction, more []replica.AbortedTransaction) []kmsg.FetchResponseTopicPartitionAbortedTransaction {
	if list == nil {
		list = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, 0, len(more))
	}
	old := len(list)
	for _, a := range more {
		t := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
		t.ProducerID, t.FirstOffset = a.ProducerID, a.FirstOffset
		known := slices.ContainsFunc(list[:old], func(k kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return k.ProducerID == t.ProducerID && k.FirstOffset == t.FirstOffset
		})
		if !known {
			list = append(list, t)
		}
	}
	return list
}
