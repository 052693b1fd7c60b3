package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOptions configures a TxnProducer. TransactionalID is required.
type TxnOptions struct {
	TransactionalID string
	// Timeout is the transaction timeout; default 60 s. Init halves it until the cluster
	// accepts it (transaction.max.timeout.ms).
	Timeout time.Duration
	ProducerOptions
}

// TxnProducer writes one transaction at a time. A transaction begins with the first Append or
// CommitOffsets after Init or End. Append may be called concurrently. Init, Flush,
// CommitOffsets and End must not run concurrently with each other or with Append.
//
// It supports two protocols. Version 2 (KIP-890) is used if the cluster has finalized
// transaction.version=2: partitions and offsets join the transaction implicitly, and
// every EndTxn bumps the producer epoch, so a delayed request cannot land in the next
// transaction. Version 1, for older clusters, adds partitions and offsets with separate
// requests. Only Init bumps the epoch there, so aborts use Init too.
//
// A transaction's outcome always comes from the coordinator and is never guessed:
//
//  1. End retries the same EndTxn until the response is definitive or ctx ends.
//  2. No transaction begins while the previous one may still be open.
//  3. After a lost response, only Init can continue. The coordinator then completes a prepared
//     transaction or aborts an open one, and the group's stable offsets show which.
type TxnProducer struct {
	a       *accumulator
	c       *Client
	o       TxnOptions
	version int // 0 before Init

	began    bool            // offsets were sent in this transaction
	groups   map[string]bool // added to the transaction (version 1 only)
	poisoned error           // if set, only Init can recover
}

// NewTxnProducer returns a transactional producer. Call Init before use and Close after.
func (c *Client) NewTxnProducer(o TxnOptions) *TxnProducer {
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	return &TxnProducer{a: newAccumulator(c, o.ProducerOptions, &o.TransactionalID), c: c, o: o, poisoned: errNotInitialised}
}

var errNotInitialised = errors.New("the transactional producer is not initialised: call Init")

// SetTimeout changes TxnOptions.Timeout from the next Init on.
func (p *TxnProducer) SetTimeout(d time.Duration) { p.o.Timeout = d }

// Init takes over the transactional id: the coordinator resolves any transaction left
// open and fences earlier producers. Init discards all uncommitted records and clears
// every error. It retries until ctx ends.
func (p *TxnProducer) Init(ctx context.Context) error {
	p.a.discard(ErrAborted)
	p.poisoned = errNotInitialised
	version, err := p.c.transactionVersion(ctx)
	if err != nil {
		return fmt.Errorf("ask which transactions the cluster supports: %w", err)
	}
	id, err := p.c.initProducerID(ctx, &p.o.TransactionalID, p.o.Timeout)
	for errors.Is(err, kerr.InvalidTransactionTimeout) && p.o.Timeout > time.Second {
		p.o.Timeout /= 2
		id, err = p.c.initProducerID(ctx, &p.o.TransactionalID, p.o.Timeout)
	}
	if err != nil {
		return err
	}
	p.version = version
	p.a.mu.Lock()
	p.a.implicitAdd = version >= 2
	p.a.mu.Unlock()
	p.a.reset(id)
	p.resetTxn()
	return nil
}

// resetTxn clears the per-transaction state.
func (p *TxnProducer) resetTxn() {
	p.began = false
	p.groups = map[string]bool{}
	p.poisoned = nil
}

// Version returns the transaction protocol in use, 1 or 2; 0 before Init.
func (p *TxnProducer) Version() int { return p.version }

// Partitions returns the number of partitions of a topic.
func (p *TxnProducer) Partitions(ctx context.Context, topic string) (int32, error) {
	return p.a.partitions(ctx, topic)
}

// Append adds a record to the open transaction, copying key and value; nil means null. It
// blocks while BufferBytes are unacknowledged. After an error, call End(ctx, false) or Init.
func (p *TxnProducer) Append(topic string, partition int32, timestampMs int64, key, value []byte, headers ...Header) error {
	return p.a.append(topic, partition, timestampMs, key, value, headers)
}

// AppendAll is Producer.AppendAll for the open transaction.
func (p *TxnProducer) AppendAll(topic string, messages []Message) (int, error) {
	return p.a.appendAll(topic, messages)
}

// Written returns the offset after this producer's last acknowledged record in tp, or -1. A producer of more
// than 128 topics can forget those that it has not written for a day.
func (p *TxnProducer) Written(tp TopicPartition) int64 { return p.a.written(tp) }

// ProducerID returns the producer ID in the batches of the open transaction, or -1 before Init. Init and End can change it.
func (p *TxnProducer) ProducerID() int64 {
	p.a.mu.Lock()
	defer p.a.mu.Unlock()
	return p.a.producer.id
}

// Unacknowledged returns the number of bytes in closed batches that are not
// acknowledged.
func (p *TxnProducer) Unacknowledged() int64 { return p.a.unacknowledged() }

// Flush sends everything and waits for all acknowledgements. After an error other than
// ctx's, call End(ctx, false) or Init.
func (p *TxnProducer) Flush(ctx context.Context) error { return p.a.flush(ctx) }

// CommitOffsets adds a group's offsets to the open transaction. After any error the
// transaction can only be aborted. ErrGeneration and ErrFenced mean that the member no
// longer owns the partitions; rejoin only after ErrGeneration.
func (p *TxnProducer) CommitOffsets(ctx context.Context, g GroupMeta, offsets map[TopicPartition]Committed) error {
	if p.poisoned != nil {
		return p.poisoned
	}
	if err := p.a.failure(); err != nil {
		return err
	}
	if len(offsets) == 0 {
		return nil
	}
	p.began = true
	err := p.commitOffsets(ctx, g, offsets)
	if err != nil {
		err = fmt.Errorf("commit offsets of group %s in transaction %s: %w", g.Group, p.o.TransactionalID, err)
		p.a.mu.Lock()
		p.a.fail(err)
		p.a.mu.Unlock()
	}
	return err
}

func (p *TxnProducer) commitOffsets(ctx context.Context, g GroupMeta, offsets map[TopicPartition]Committed) error {
	if p.version < 2 && !p.groups[g.Group] {
		if err := p.retry(ctx, func() error { return p.addOffsets(ctx, g.Group) }); err != nil {
			return err
		}
		p.groups[g.Group] = true
	}
	return p.retry(ctx, func() error { return p.sendOffsets(ctx, g, offsets) })
}

// retry calls f until the result is definitive, and warns if that takes long.
func (p *TxnProducer) retry(ctx context.Context, f func() error) error {
	return retry(ctx, func(err error) {
		p.a.o.Logger.Warn("the transaction waits for its coordinator", "transactional.id", p.o.TransactionalID, "error", err)
	}, f)
}

// End commits or aborts the open transaction; without one it does nothing.
//
//   - nil: the transaction is committed or aborted, as requested.
//   - ErrAbortable, from a commit: it did not commit; call End(ctx, false).
//   - ErrFenced: another producer has the id, or the transaction timed out.
//   - ErrUnknownOutcome: the commit may or may not have succeeded.
//
// After the last two, and after any failed abort, call Init and then FetchOffsets with
// requireStable to learn what was committed.
//
// With protocol version 1 an abort is an Init: it fences a successor, and succeeds although that
// may have committed. Treat every abort as a take-over, or use Abandon.
func (p *TxnProducer) End(ctx context.Context, commit bool) error {
	if p.poisoned != nil {
		return p.poisoned
	}
	if !commit {
		return p.abort(ctx)
	}
	if err := p.Flush(ctx); err != nil {
		return err
	}
	if !p.began && !p.a.hasBegun() {
		return nil
	}
	id, err := p.endTxn(ctx, true)
	if err == nil {
		p.ended(id)
		return nil
	}
	return p.commitFailed(err)
}

// commitFailed separates errors that leave the transaction open from an unknown outcome.
func (p *TxnProducer) commitFailed(err error) error {
	err = fmt.Errorf("commit transaction %s: %w", p.o.TransactionalID, err)
	if errors.Is(err, errMustAbort) {
		p.a.mu.Lock()
		p.a.fail(err)
		p.a.mu.Unlock()
		return err
	}
	if !errors.Is(err, ErrFenced) {
		err = fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	p.poisoned = err
	p.a.discard(err)
	return err
}

func (p *TxnProducer) abort(ctx context.Context) error {
	lost := p.a.failure()
	p.a.discard(ErrAborted)
	if errors.Is(lost, ErrFenced) {
		p.poisoned = lost
		return lost
	}
	if !p.began && !p.a.hasBegun() {
		p.a.next(p.a.identity())
		p.resetTxn()
		return nil
	}
	if p.version < 2 {
		return p.Init(ctx)
	}
	id, err := p.endTxn(ctx, false)
	if err != nil {
		p.poisoned = fmt.Errorf("abort transaction %s: %w", p.o.TransactionalID, err)
		return p.poisoned
	}
	p.ended(id)
	return nil
}

// Abandon aborts the open transaction of a producer that may have been replaced. Unlike End it
// never initializes the id, which would fence the successor. Only Init can continue after it.
func (p *TxnProducer) Abandon(ctx context.Context) error {
	open := p.poisoned == nil && (p.began || p.a.hasBegun())
	p.poisoned = errNotInitialised
	var err error
	if open && p.version < 2 {
		// The epoch stays the same, so a write that arrives after the abort would hang.
		if err = p.Flush(ctx); errors.Is(err, ErrGeneration) {
			err = nil // from CommitOffsets, which writes no records
		}
	}
	p.a.discard(ErrAborted)
	if open && err == nil {
		_, err = p.endTxn(ctx, false)
	}
	return err
}

// AwaitVisible waits until the last ended transaction is visible to read_committed
// consumers, since the coordinator responds before it writes the markers. After an
// error, visibility is unknown.
func (p *TxnProducer) AwaitVisible(ctx context.Context) error {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{p.o.TransactionalID}
	return p.retry(ctx, func() error {
		resp, err := req.RequestWith(ctx, p.c.cluster)
		if err != nil {
			return err
		}
		for _, t := range resp.TransactionStates {
			if err := brokerError(t.ErrorCode, nil, "describe transaction %s", t.TransactionalID); err != nil {
				return err
			}
			if strings.HasPrefix(t.State, "Prepare") {
				return fmt.Errorf("%w: transaction %s is in state %s", ErrRetriable, t.TransactionalID, t.State)
			}
		}
		return nil
	})
}

// ended begins the next transaction; with a new identity sequences start over.
func (p *TxnProducer) ended(id identity) {
	if id == p.a.identity() {
		p.a.next(id)
	} else {
		p.a.reset(id)
	}
	p.resetTxn()
}

// Close abandons the open transaction, which the next Init of the id or the timeout
// aborts, and waits for in-flight requests. It may be called twice.
func (p *TxnProducer) Close() error {
	p.poisoned = ErrClosed
	p.a.shutdown()
	return nil
}

func (a *accumulator) hasBegun() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.begun
}

func (a *accumulator) identity() identity {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.producer
}
