package client

import (
	"cmp"
	"context"
	"log/slog"
	"time"
)

// Producer is an idempotent producer with acks=all: retries cause no duplicates, and each
// partition keeps the order of Append. Append may be called concurrently. Full batches are sent
// in the background, in requests of at most about 1 MB; Flush sends the rest.
type Producer struct{ a *accumulator }

// NewProducer returns a producer, which the caller must close. It requests its producer
// id with the first record.
func (c *Client) NewProducer(o ProducerOptions) *Producer {
	return &Producer{newAccumulator(c, o, nil)}
}

// Partitions returns the number of partitions of a topic.
func (p *Producer) Partitions(ctx context.Context, topic string) (int32, error) {
	return p.a.partitions(ctx, topic)
}

// Append adds a record, copying key and value; nil means null. It blocks while
// BufferBytes are unacknowledged.
func (p *Producer) Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...Header) error {
	return p.a.append(topic, partition, timestampMs, key, value, headers)
}

// Message is a record for AppendAll. A nil key or value is null.
type Message struct {
	Partition   int32
	TimestampMs int64
	Key, Value  []byte
	Headers     []Header
	// BatchHeader, if set, is called if the record begins a batch. The record then gets that header too, if it has room.
	// If a broker makes the producer split the batch, each further part repeats the header with "+" before its value.
	BatchHeader func() Header
}

// AppendAll appends messages in order, and returns how many it has appended. An error belongs to the next message,
// and ErrRecordRefused affects only that one. It is faster than Append where neighbours go to the same partition.
func (p *Producer) AppendAll(topic string, messages []Message) (int, error) {
	return p.a.appendAll(topic, messages)
}

// Flush sends everything and waits for all acknowledgements. It retries transient
// errors until ctx ends. Any other error is returned by every later call too, because
// earlier records may be lost.
func (p *Producer) Flush(ctx context.Context) error { return p.a.flush(ctx) }

// Written returns the offset after this producer's last acknowledged record in tp, or -1.
func (p *Producer) Written(tp TopicPartition) int64 { return p.a.written(tp) }

// Unacknowledged returns the number of bytes in closed batches that are not
// acknowledged.
func (p *Producer) Unacknowledged() int64 { return p.a.unacknowledged() }

// Close discards unacknowledged records (call Flush first) and waits for in-flight
// requests. It may be called twice.
func (p *Producer) Close() error {
	p.a.shutdown()
	return nil
}

// ProducerOptions configures a producer. The default is batches of nearly 1 MiB.
type ProducerOptions struct {
	// BatchBytes is the size at which a batch is closed and sent; default 1 MiB less 16
	// KiB. A topic's max.message.bytes caps it. A larger record gets its own batch.
	BatchBytes int
	// BufferBytes limits the unacknowledged full batches before Append blocks; default 64
	// MiB. Each partition's open batch is not counted.
	BufferBytes int64
	// Compression is none, gzip, snappy, lz4 or zstd. Any other name fails the first Append.
	// The default is each topic's compression.type, which is read again every five minutes,
	// or none if that names no codec or may not be described. With the topic's codec,
	// BufferBytes and Unacknowledged count uncompressed bytes.
	Compression string
	// Logger logs prolonged retries; the default is the client's.
	Logger *slog.Logger
	// Throttled, if set, is called when a broker delays the producer because of a quota, with the end of
	// that delay. It is called before Flush returns, and calls can overlap.
	Throttled func(until time.Time)
}

func (o *ProducerOptions) defaults(c *Client) {
	o.BatchBytes = cmp.Or(o.BatchBytes, 1<<20-16<<10)
	o.BufferBytes = cmp.Or(o.BufferBytes, 64<<20)
	o.Logger = cmp.Or(o.Logger, c.logger)
}
