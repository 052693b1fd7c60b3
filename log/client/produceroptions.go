package client

import (
	"cmp"
	"log/slog"
)

// ProducerOptions are a producer's; the zero value makes batches of nearly 1 MiB,
// uncompressed.
type ProducerOptions struct {
	// BatchBytes is the most that a batch takes before it is closed and sent in the
	// background; default 1 MiB less 16 KiB. Batches for a topic with a smaller
	// max.message.bytes are as small as that asks. A larger record is a batch of its own.
	BatchBytes int
	// BufferBytes of full batches may wait for acknowledgement before Append blocks;
	// default 64 MiB. Besides, every partition has one open batch.
	BufferBytes int64
	// Compression of batches: none, gzip, snappy, lz4 or zstd; default none. Any other
	// name is the error of the first Append.
	Compression string
	// Logger hears of retries that go on for long; default the client's.
	Logger *slog.Logger
}

func (o *ProducerOptions) defaults(c *Client) {
	o.BatchBytes = cmp.Or(o.BatchBytes, 1<<20-16<<10)
	o.BufferBytes = cmp.Or(o.BufferBytes, 64<<20)
	if o.Logger == nil {
		o.Logger = c.logger
	}
}
