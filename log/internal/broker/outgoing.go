package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/storage"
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
