package shard

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/log/client"
)

// writer produces an epoch's records, in a transaction unless the pipeline runs at least once.
type writer interface {
	committed.Writer
	Partitions(ctx context.Context, topic string) (int32, error)
	Flush(ctx context.Context) error
	Unacknowledged() int64
	Close() error

	init(ctx context.Context) error
	// commit makes everything since the last commit visible, with the offsets.
	commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error
	// abort discards everything since the last commit. After an error, only init can.
	abort(ctx context.Context) error
	// awaitVisible waits until readers see what was committed last.
	awaitVisible(ctx context.Context) error
}

// txnWriter is the exactly-once writer.
type txnWriter struct{ *client.TxnProducer }

func (t txnWriter) init(ctx context.Context) error { return t.Init(ctx) }

func (t txnWriter) EndOffset(tp client.TopicPartition) int64 { return t.Written(tp) + 1 } // after the commit marker

func (t txnWriter) commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error {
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

func (t txnWriter) abort(ctx context.Context) error { return t.End(ctx, false) }

func (t txnWriter) awaitVisible(ctx context.Context) error { return t.AwaitVisible(ctx) }

// plainWriter is the at-least-once writer: a crash repeats writes since the last offset commit.
type plainWriter struct {
	*client.Producer
	client  *client.Client
	options client.ProducerOptions
}

func (p *plainWriter) init(context.Context) error { return nil }

func (p *plainWriter) awaitVisible(context.Context) error { return nil }

func (p *plainWriter) EndOffset(tp client.TopicPartition) int64 { return p.Written(tp) }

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

// inDoubtError is the error of a commit whose outcome is unknown.
type inDoubtError struct{ error }

func (u inDoubtError) Unwrap() error { return u.error }
