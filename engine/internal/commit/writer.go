package commit

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Writer produces an epoch's records, in a transaction unless the pipeline runs at least once.
type Writer interface {
	committed.Writer
	AppendAll(topic string, messages []client.Message) (int, error)
	Partitions(ctx context.Context, topic string) (int32, error)
	Flush(ctx context.Context) error
	Unacknowledged() int64
	// ProducerID returns the producer ID of the open transaction, or -1 if there are no transactions.
	ProducerID() int64
	Close() error

	// Init fences earlier writers with the same transactional ID, and ends their transaction.
	Init(ctx context.Context) error
	// Commit makes everything since the last commit visible, with the offsets.
	Commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error
	// Abort discards everything since the last commit. If Abort fails, only Init can end the transaction.
	Abort(ctx context.Context) error
	// Abandon is Abort for a worker that may have been replaced: it does not fence the worker's successor.
	Abandon(ctx context.Context) error
	// AwaitVisible waits until readers see what was committed last.
	AwaitVisible(ctx context.Context) error
}

// NewWriter returns a writer to a cluster's log. With atLeastOnce it uses only o.ProducerOptions.
func NewWriter(c *client.Client, o client.TxnOptions, atLeastOnce bool) Writer {
	if atLeastOnce {
		return &plainWriter{c.NewProducer(o.ProducerOptions), c, o.ProducerOptions}
	}
	return txnWriter{c.NewTxnProducer(o)}
}

// txnWriter is the exactly-once writer.
type txnWriter struct{ *client.TxnProducer }

func (t txnWriter) EndOffset(tp client.TopicPartition) int64 { return t.Written(tp) + 1 } // after the commit marker

func (t txnWriter) Commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error {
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

func (t txnWriter) Abort(ctx context.Context) error { return t.End(ctx, false) }

// plainWriter is the at-least-once writer: a crash repeats writes since the last offset commit.
type plainWriter struct {
	*client.Producer
	client  *client.Client
	options client.ProducerOptions
}

func (p *plainWriter) Init(context.Context) error { return nil }

func (p *plainWriter) ProducerID() int64 { return -1 }

func (p *plainWriter) AwaitVisible(context.Context) error { return nil }

func (p *plainWriter) EndOffset(tp client.TopicPartition) int64 { return p.Written(tp) }

func (p *plainWriter) Commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) error {
	if err := p.Flush(ctx); err != nil {
		return err
	}
	return p.client.CommitOffsets(ctx, g, offsets)
}

// Abort replaces the producer, because a producer that has failed is unusable.
func (p *plainWriter) Abort(context.Context) error {
	err := p.Close()
	p.Producer = p.client.NewProducer(p.options)
	return err
}

func (p *plainWriter) Abandon(ctx context.Context) error { return p.Abort(ctx) }

// inDoubtError is the error of a commit whose outcome is unknown.
type inDoubtError struct{ error }

func (u inDoubtError) Unwrap() error { return u.error }
