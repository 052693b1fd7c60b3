package broker

import (
	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/replica"
)

// maxHiddenBytes bounds the batches that one Fetch reads and leaves out. It is the work of a full response.
const maxHiddenBytes = maxFetchBytes

// hide removes from a read the batches that the client must not get, and moves the partition past the read unless it is streamed.
//
//  1. Empty batches are hidden. Compaction and imports leave them, but Kafka seldom sends one, so some clients loop or crash.
//  2. If the topic hides aborted batches, it looks at either level as if its aborted transactions had written nothing.
//  3. A client advances only by the batches that it gets. So if a Fetch ends before it has found one to send, a batch stands in
//     for the last hidden one. An abort's marker can be gigabytes away, or behind an open transaction.
func (f *fetchState) hide(part *fetchPart, r replica.FetchResult) (_ replica.FetchResult, err error) {
	if u := r.Unread; u != nil && u.Size > u.Header.Size() && part.hidesAborted && len(r.Aborted) > 0 {
		u.Close() // several batches are within the reservation, and none of them is empty
		if r, err = part.source.FetchInto(callerBuffers{}, part.next, u.Size, part.isolation, true); err != nil {
			return r, err
		}
	}
	var aborts abortTracker
	if part.hidesAborted && len(r.Aborted) > 0 {
		aborts, r.Aborted = newAbortTracker(r.Aborted), nil
	}
	hidden := func(h *record.Header) bool {
		return aborts.aborting != nil && aborts.isAborted(h) || h.Count == 0 && !f.asked.exact
	}
	if u := r.Unread; u != nil && hidden(&u.Header) { // it is alone, and may not fit into memory
		f.pass(part, u.Header, u.Size)
		u.Close()
		r.Unread = nil
	}
	var h record.Header
	all, kept := r.Batches, 0
	for at := 0; at < len(all); at += h.Size() {
		h, _ = record.ParseHeader(all[at:]) // the log has checked it
		part.next = h.LastOffset() + 1
		if hidden(&h) {
			continue
		}
		if kept < at {
			copy(all[kept:], all[at:at+h.Size()])
		}
		kept += h.Size()
	}
	r.Batches = all[:kept]
	if kept == 0 && len(all) > 0 {
		f.pass(part, h, len(all))
		buffers.Put(all, f.c.opts.Strict)
		r.Batches = nil
	}
	return r, nil
}

// pass moves a partition past a read of size bytes that was hidden entirely. last is its last batch.
func (f *fetchState) pass(part *fetchPart, last record.Header, size int) {
	part.hidden = &last
	part.next = last.LastOffset() + 1
	f.hiddenBytes += size
}

// finishHidden adds the batches that stand in for hidden ones, and hides open transactions from a client that does not expect them.
func (f *fetchState) finishHidden() {
	for i := range f.parts {
		part := &f.parts[i]
		if part.hidesAborted && f.asked.level == replica.ReadUncommitted && part.resp.ErrorCode == 0 {
			part.resp.HighWatermark = part.resp.LastStableOffset
		}
		if part.hidden != nil && len(part.resp.RecordBatches) == 0 && part.resp.ErrorCode == 0 {
			part.resp.RecordBatches = part.standIn()
		}
	}
}

// standIn returns a batch without rows that ends where the last hidden one does. An abort marker suits all clients, but would mislead one
// that tracks aborts itself.
func (part *fetchPart) standIn() []byte {
	h := part.hidden
	if !part.hidesAborted {
		return record.Envelope(*h)
	}
	marker := record.ControlBatch(record.Control{Marker: record.Abort}, h.ProducerID, h.ProducerEpoch, h.MaxTimestamp)
	record.SetBaseOffset(marker, h.LastOffset())
	record.SetLeaderEpoch(marker, h.LeaderEpoch)
	return marker
}
