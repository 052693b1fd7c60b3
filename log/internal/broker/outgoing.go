package broker

import (
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/record"
)

// fetchBuffers is the records of a Fetch response that leaves over a connection. They are in
// buffers of the pool, within the memory that the request has reserved. Only a first batch
// that is larger than that stays in its file, and is read while it is sent: so many
// clients that ask for large batches take no more memory than others.
//
// A caller in this process keeps the records that it gets, and has no outgoing.
type fetchBuffers struct {
	resp  *kmsg.FetchResponse // whose records are in buffers
	large *storage.Stored     // nil if there is none
	begin []byte              // of large: its header, which stands for it in resp
	limit int                 // bytes of the next buffer
}

// Buffer implements storage.Room.
func (o *fetchBuffers) Buffer(size int) []byte {
	if size > o.limit {
		return nil
	}
	return GetBuffer(size)
}

// stream notes the batch that stays in its file, and returns what stands for it in the
// response.
func (o *fetchBuffers) stream(large *storage.Stored) ([]byte, error) {
	o.large, o.begin = large, make([]byte, record.HeaderSize)
	if _, err := large.ReadAt(o.begin, 0); err != nil {
		return nil, fmt.Errorf("read a batch's header: %w", err)
	}
	return o.begin, nil
}

// isLarge tells whether a partition's records are the beginning of the large batch.
func (o *fetchBuffers) isLarge(records []byte) bool {
	return o != nil && o.large != nil && len(records) > 0 && &records[0] == &o.begin[0]
}

// split divides a frame behind the beginning of the large batch. after is nil if there is
// no such batch.
func (o *fetchBuffers) split(f net.Buffers) (before, after net.Buffers) {
	for i, b := range f {
		if o.isLarge(b) {
			return f[:i+1], f[i+1:]
		}
	}
	return f, nil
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
				PutBuffer(p.RecordBatches, strict)
				p.RecordBatches = nil
			}
		}
	}
	*o = fetchBuffers{}
}
