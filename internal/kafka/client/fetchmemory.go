package client

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
)

// maxPinned is how many times its own size a partition's records may keep in memory. A smaller part
// of a response is copied, so that a slow reader does not pin megabytes for a few records.
const maxPinned = 16

// poisonReleased is set by tests.
var poisonReleased bool

// recycler takes a partition's records back. A broker's requestor is one if it reads each
// partition's records into a buffer of their own, as the log in this process does.
type recycler interface {
	Recycle(records []byte)
}

// fetchMemory is the memory of one Fetch response. It is safe for concurrent use.
type fetchMemory struct {
	broker recycler // if not nil, the partitions share nothing
	buffer []byte   // holds the whole response; nil if it is not from the pool
	users  atomic.Int32
}

// fetch sends a Fetch. The caller is the first user of the response's memory.
func fetch(ctx context.Context, broker kmsg.Requestor, req *kmsg.FetchRequest) (resp *kmsg.FetchResponse, m *fetchMemory, err error) {
	m = &fetchMemory{}
	m.broker, _ = broker.(recycler)
	m.users.Store(1)
	if b, ok := broker.(kgoBroker); ok {
		resp, m.buffer, err = b.fetch(ctx, req)
	} else {
		resp, err = req.RequestWith(ctx, broker)
	}
	return resp, m, err
}

// lend returns one partition's records, or a copy, and what takes them back. received is the
// size of all records in the response.
func (m *fetchMemory) lend(records []byte, received int) ([]byte, recycler) {
	switch {
	case m.broker != nil:
		return records, m.broker
	case len(records) == 0:
		return nil, nil
	case len(records) < received/maxPinned:
		return append(buffers.Get(len(records))[:0], records...), pool{}
	}
	m.users.Add(1)
	return records, m
}

// Recycle ends one use. The last returns the buffer to the pool.
func (m *fetchMemory) Recycle([]byte) {
	if m.users.Add(-1) == 0 {
		pool{}.Recycle(m.buffer)
	}
}

// pool is the recycler of what buffers.Get has returned.
type pool struct{}

func (pool) Recycle(buffer []byte) { buffers.Put(buffer, poisonReleased) }
