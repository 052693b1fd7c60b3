package client

import (
	"cmp"
	"log/slog"
)

// ProducerOptions configures a producer. The default is uncompressed batches of nearly 1 MiB.
type ProducerOptions struct {
	// BatchBytes is the size at which a batch is closed and sent; default 1 MiB less 16
	// KiB. A topic's max.message.bytes caps it. A larger record gets its own batch.
	BatchBytes int
	// BufferBytes limits the unacknowledged full batches before Append blocks; default 64
	// MiB. Each partition's open batch is not counted.
	BufferBytes int64
	// Compression is none (the default), gzip, snappy, lz4 or zstd. Any other name fails
	// the first Append.
	Compression string
	// Logger logs prolonged retries; the default is the client's.
	Logger *slog.Logger
}

func (o *ProducerOptions) defaults(c *Client) {
	o.BatchBytes = cmp.Or(o.BatchBytes, 1<<20-16<<10)
	o.BufferBytes = cmp.Or(o.BufferBytes, 64<<20)
	if o.Logger == nil {
		o.Logger = c.logger
	}
}
