package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/record"
)

// collect reads until there are enough bytes, the time is up, or there is something
// else to say.
//
// The simple way is to read everything again whenever something was appended, and
// to throw it away while it is too little; a consumer that wants a megabyte would
// then read a gigabyte for it. So each partition goes on where it stopped, and only
// those are read that have something new. No goroutine waits: partitions call back,
// and the connection's own goroutine sleeps on one channel.
func (f *fetchState) collect(ctx context.Context) error {
	limit := min(int(max(f.req.MaxBytes, 0)), f.c.fetchLimit(maxFetchBytes))
	l, err := f.c.server.ResponseMemory.ReserveUpTo(ctx, int64(max(limit, server.ChunkBytes)))
	if err != nil {
		return err
	}
	f.available = int(l.Size())
	for i := range f.parts {
		f.read(&f.parts[i], min(limit, f.available))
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

// enough tells whether the answer should leave now.
func (f *fetchState) enough() bool {
	return f.complete || f.bytes+f.spare >= int(f.req.MinBytes) || len(f.parts) == 0
}

// wait sleeps until enough has been read, or for so long.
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
		w[i].start(&f.parts[i], f.isolation)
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
		// What more is read is lent if it can be had at once; if not, the client gets
		// what there is, and asks again.
		l, ok := f.c.server.ResponseMemory.TryReserve(int64(max(limit-f.bytes, server.ChunkBytes)), 0)
		if !ok {
			return nil
		}
		f.available = int(l.Size())
		for i := range f.parts {
			if w[i].fired.Load() {
				f.read(&f.parts[i], limit)
				w[i].start(&f.parts[i], f.isolation)
			}
		}
		l.Shrink(l.Size() - int64(f.available))
		f.c.Hold(l)
	}
	return nil
}

// partitionWatch is a partition that calls back when it has something new.
type partitionWatch struct {
	watch replica.Watch
	fired atomic.Bool
	wake  chan<- struct{}
}

func (w *partitionWatch) start(part *fetchPart, isolation replica.Isolation) {
	w.stop()
	w.fired.Store(false)
	if part.leader == nil || part.full {
		return
	}
	w.watch.Start(part.leader, part.next, isolation, w)
}

func (w *partitionWatch) stop() { w.watch.Stop() }

// Wake implements replica.Waker.
func (w *partitionWatch) Wake() {
	w.fired.Store(true)
	select {
	case w.wake <- struct{}{}:
	default: // somebody else has woken it
	}
}

// read adds what a partition has to the response, at least one batch if that is
// still empty (KIP-74).
func (f *fetchState) read(part *fetchPart, limit int) {
	if part.leader == nil {
		return
	}
	have := len(part.resp.RecordBatches)
	own, all := max(int(part.req.PartitionMaxBytes)-have, 0), max(min(limit-f.bytes, f.available), 0)
	first := f.bytes == 0
	r, err := f.fetch(part, min(own, all), first)
	if err != nil {
		f.fail(part, err)
		return
	}
	resp := part.resp
	resp.HighWatermark, resp.LastStableOffset, resp.LogStartOffset = r.HighWatermark, r.LastStable, r.LogStart
	if f.isolation == replica.ReadCommitted {
		resp.AbortedTransactions = addAborted(resp.AbortedTransactions, r.Aborted)
	}
	if r.Large != nil {
		f.stream(part, r.Large)
		return
	}
	if len(r.Batches) == 0 {
		switch end := f.end(&r); {
		case part.next >= end:
		case first: // compaction has left nothing up to there
			part.next = end
		default:
			f.markFull(part, own, all)
		}
		return
	}
	f.bytes += len(r.Batches)
	f.available -= cap(r.Batches)
	part.next = endOf(r.Batches)
	if have == 0 {
		resp.RecordBatches = r.Batches
	} else {
		resp.RecordBatches = f.join(resp.RecordBatches, r.Batches)
	}
}

// fetch reads from a partition, over a connection into its buffers.
func (f *fetchState) fetch(part *fetchPart, maxBytes int, first bool) (replica.FetchResult, error) {
	out := f.c.buffers
	if out == nil {
		return part.leader.Fetch(part.next, maxBytes, f.isolation, first)
	}
	out.resp, out.limit = f.resp, maxBytes
	if first {
		out.limit = f.available
	}
	return part.leader.FetchInto(out, part.next, maxBytes, f.isolation, first)
}

// stream puts a batch into the response that stays in its file until the response leaves.
// What is read of it then takes a buffer of chunkBytes.
func (f *fetchState) stream(part *fetchPart, large *storage.Stored) {
	f.c.buffers.large = large
	head := make([]byte, record.HeaderSize)
	if _, err := large.ReadAt(head, 0); err != nil {
		f.fail(part, fmt.Errorf("read a batch's header: %w", err))
		return
	}
	f.c.Streamed = &wire.Streamed{Head: head, Size: large.Header.Size(), Source: large}
	part.resp.RecordBatches = head
	part.next = large.Header.LastOffset() + 1
	f.bytes += large.Header.Size()
	f.available -= server.ChunkBytes
	f.complete = true // there is no room for more
}

// join puts together what two reads have found.
func (f *fetchState) join(first, second []byte) []byte {
	if f.c.buffers == nil {
		return slices.Concat(first, second)
	}
	both := append(append(server.GetBuffer(len(first) + len(second))[:0], first...), second...)
	server.PutBuffer(first, f.c.opts.Strict)
	server.PutBuffer(second, f.c.opts.Strict)
	return both
}

// end is where what the client may see ends.
func (f *fetchState) end(r *replica.FetchResult) int64 {
	if f.isolation == replica.ReadCommitted {
		return r.LastStable
	}
	return r.HighWatermark
}

// markFull notes that a partition has more, and that it does not fit: of its own share so
// many bytes are left, and so many of the answer. Nobody need wait for it then. If the
// answer is full it leaves. If the partition's share is, that counts as a whole, as in
// Kafka, which cuts the last batch off: a client that wants at least as much as it wants
// at most has got it.
func (f *fetchState) markFull(part *fetchPart, own, all int) {
	if all <= own {
		f.complete = true
	} else if !part.full {
		f.spare += own
	}
	part.full = true
}

// addAborted merges the lists of two reads; a transaction may be in both. Not nil.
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

// endOf is the offset after the last of whole record batches.
func endOf(batches []byte) int64 {
	var end int64
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			break
		}
		end, batches = h.LastOffset()+1, rest
	}
	return end
}

// fetchBuffers is the records of a Fetch response that leaves over a connection. They are in
// buffers of the pool, within the memory that the request has reserved. Only a first batch
// that is larger than that stays in its file, and is read while it is sent: so many
// clients that ask for large batches take no more memory than others.
//
// A caller in this process keeps the records that it gets, and has no outgoing.
type fetchBuffers struct {
	resp  *kmsg.FetchResponse // whose records are in buffers
	large *storage.Stored     // nil if there is none
	limit int                 // bytes of the next buffer
}

// Buffer implements storage.Room.
func (o *fetchBuffers) Buffer(size int) []byte {
	if size > o.limit {
		return nil
	}
	return server.GetBuffer(size)
}

// release gives back the buffers and the file. Nothing may refer to the records then.
func (o *fetchBuffers) release(strict bool) {
	if o == nil {
		return
	}
	if o.large != nil {
		o.large.Close()
	}
	if o.resp != nil {
		for i := range o.resp.Topics {
			for j := range o.resp.Topics[i].Partitions {
				p := &o.resp.Topics[i].Partitions[j]
				server.PutBuffer(p.RecordBatches, strict)
				p.RecordBatches = nil
			}
		}
	}
	*o = fetchBuffers{}
}
