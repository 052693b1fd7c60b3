package engine

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// writer produces an epoch's records, in a transaction unless Options.AtLeastOnce is set.
type writer interface {
	Partitions(ctx context.Context, topic string) (int32, error)
	Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...client.Header) error
	Flush(ctx context.Context) error
	Unacknowledged() int64
	Close() error

	// end returns a partition's end offset after the commit, assuming a Flush and no other writer.
	end(tp client.TopicPartition) int64

	init(ctx context.Context) error
	// commit makes everything since the last commit visible, with the offsets.
	commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error
	// abort discards everything since the last commit. After an error, only init can.
	abort(ctx context.Context) error
	// awaitVisible waits until readers see what was committed last.
	awaitVisible(ctx context.Context) error
}

// transaction is the exactly-once writer.
type transaction struct{ *client.TxnProducer }

func (t transaction) init(ctx context.Context) error { return t.Init(ctx) }

func (t transaction) end(tp client.TopicPartition) int64 { return t.Written(tp) + 1 } // after the commit marker

func (t transaction) commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error {
	if err := t.Flush(ctx); err != nil {
		return err
	}
	if err := t.CommitOffsets(ctx, g, offsets); err != nil {
		return err
	}
	err := t.End(ctx, true)
	if err != nil && !errors.Is(err, client.ErrAborted) {
		return inDoubtError{err}
	}
	return err
}

func (t transaction) abort(ctx context.Context) error { return t.End(ctx, false) }

func (t transaction) awaitVisible(ctx context.Context) error { return t.AwaitVisible(ctx) }

// plainWriter is the at-least-once writer: a crash repeats writes since the last offset commit.
type plainWriter struct {
	*client.Producer
	client  *client.Client
	options client.ProducerOptions
}

func (p *plainWriter) init(context.Context) error { return nil }

func (p *plainWriter) awaitVisible(context.Context) error { return nil }

func (p *plainWriter) end(tp client.TopicPartition) int64 { return p.Written(tp) }

func (p *plainWriter) commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error {
	if err := p.Flush(ctx); err != nil {
		return err
	}
	return p.client.CommitOffsets(ctx, g, offsets)
}

// abort replaces the producer, because a failed one is unusable.
func (p *plainWriter) abort(context.Context) error {
	err := p.Close()
	p.Producer = p.client.NewProducer(p.options)
	return err
}

// epochWriter counts the bytes that sinks and changelogs write, and wakes the coordinator at
// limit.
type epochWriter struct {
	ctx    context.Context
	w      writer
	bytes  *atomic.Int64
	limit  int64
	wakeup wait.Signal

	rejected *rejections
	appended int // bytes of the keys, values and headers that this fork has written
}

// fork returns a writer to the same transaction for one goroutine.
func (r *epochWriter) fork() *epochWriter { return new(*r) }

// Partitions implements connectors.LogWriter.
func (r *epochWriter) Partitions(topic string) (int32, error) { return r.w.Partitions(r.ctx, topic) }

// Append implements connectors.LogWriter.
func (r *epochWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	return r.AppendWithHeaders(topic, partition, timestampMs, key, value, nil)
}

// AppendWithHeaders implements connectors.HeaderWriter.
func (r *epochWriter) AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error {
	if err := r.rejected.check(topic, key, value, len(headers)); err != nil {
		return rejectedRecord{err}
	}
	const overhead = 16 // bytes per record besides key, value and headers
	size := len(key) + len(value) + overhead
	for _, h := range headers {
		size += len(h.Key) + len(h.Value)
	}
	if n := r.bytes.Add(int64(size)); n >= r.limit {
		r.wakeup.Notify()
	}
	err := r.w.Append(topic, partition, timestampMs, key, value, headers...)
	switch {
	case err == nil:
		r.appended += size - overhead
		return nil
	case errors.Is(err, client.ErrRecordRefused) && !errors.As(err, new(*client.RefusedRecords)):
		return rejectedRecord{err}
	}
	return fmt.Errorf("write to %s/%d: %w", topic, partition, err)
}

// inDoubtError is the error of a commit whose outcome is unknown.
type inDoubtError struct{ error }

func (u inDoubtError) Unwrap() error { return u.error }
