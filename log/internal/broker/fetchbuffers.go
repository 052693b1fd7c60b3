package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/storage"
)

// minStreamBytes is the size from which sending a partition's records from their file saves more
// than the additional system calls cost.
const minStreamBytes = 64 << 10

// callerBuffers allocates for an in-process caller, who keeps the records or recycles them.
type callerBuffers struct{}

// Buffer implements storage.Allocator.
func (callerBuffers) Buffer(size int) []byte { return buffers.Get(size) }

// fetchBuffers owns the records of a Fetch response on a connection. They are in pooled
// buffers, within the request's reservation. A first batch that exceeds it is streamed from
// its file, so large batches take no extra memory. So are recent records, if the connection
// then need not copy them.
//
// In-process callers keep their records and have no fetchBuffers.
type fetchBuffers struct {
	resp       *kmsg.FetchResponse // whose records are in buffers
	shared     [][]byte            // the buffers of a ShareFetch
	unread     []*storage.Stored   // the streamed batches
	limit      int                 // maximum size of the next buffer
	streamFrom int                 // minimum size of the next stream
}

// Buffer implements storage.Allocator.
func (o *fetchBuffers) Buffer(size int) []byte {
	if size > o.limit {
		return nil
	}
	return buffers.Get(size)
}

// Streams implements storage.Streamer.
func (o *fetchBuffers) Streams(size int) bool { return o.streamFrom <= size && size <= o.limit }

// release frees the buffers and closes the files. The records must no longer be used.
func (o *fetchBuffers) release(strict bool) {
	if o == nil {
		return
	}
	for _, s := range o.unread {
		s.Close()
	}
	for _, b := range o.shared {
		buffers.Put(b, strict)
	}
	if o.resp != nil {
		for i := range o.resp.Topics {
			for j := range o.resp.Topics[i].Partitions {
				p := &o.resp.Topics[i].Partitions[j]
				buffers.Put(p.RecordBatches, strict)
				p.RecordBatches = nil
			}
		}
	}
	*o = fetchBuffers{}
}
