package intake

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
)

// batchOverhead is an upper bound on the bytes of a record batch's header.
const batchOverhead = 128

// pusher is the connectors.Intake of a source that receives on every worker.
//
// A flush for each request would cost each request a round trip to the disks, one after the other. Instead one goroutine
// writes all requests that wait as one batch, which also stores each request whole or not at all.
type pusher struct {
	*queue
	health   connectors.Health
	requests chan *request
	failed   atomic.Bool // an append has reported an outage

	// The goroutine that runs write owns the fields below.
	out      *encoder // nil before the first batch and after a failure
	maxBytes int64    // the most bytes of records in a batch
	keys     requestKeys
}

// request is one call of Append.
type request struct {
	topic   string
	records []connectors.IntakeRecord
	bytes   int64
	done    chan error
	keyed   bool
	id      requestID // if keyed
}

// push calls the Receive of a source that receives on every worker.
func (s *Set) push(ctx context.Context, q *queue, env connectors.Env) error {
	p := &pusher{queue: q, health: env.Health(), requests: make(chan *request)}
	writing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var writer sync.WaitGroup
	defer writer.Wait()
	defer cancel()
	writer.Go(func() { p.write(writing) })
	return q.node.Source.Intake.Receive(ctx, env, p)
}

// Cursor implements connectors.Intake.
func (p *pusher) Cursor() []byte { return nil }

// Append implements connectors.Intake.
func (p *pusher) Append(ctx context.Context, records []connectors.IntakeRecord, _ []byte) error {
	if len(records) == 0 {
		return nil
	}
	turn, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	err := p.submit(turn, records)
	if err == nil || errors.Is(err, connectors.ErrRecordRefused) || errors.Is(err, connector.ErrKeyReused) {
		return err
	}
	if ctx.Err() == nil && !errors.Is(err, errNotRunning) { // a cancelled request or an absent source is no outage of this worker
		p.health.Outage(err)
		p.failed.Store(true)
	}
	return connectors.Transient(err)
}

// submit waits for room and for the writer until ctx ends. The writer has a time limit of its own.
func (p *pusher) submit(ctx context.Context, records []connectors.IntakeRecord) error {
	topic, err := p.awaitRoom(ctx)
	if err != nil {
		return connector.Unwritten{Err: err}
	}
	r := &request{topic: topic, records: records, bytes: sizeOf(records), done: make(chan error, 1)}
	r.id, r.keyed = idOf(records)
	select {
	case p.requests <- r:
		return <-r.done
	case <-ctx.Done():
		return connector.Unwritten{Err: errNoAnswer}
	}
}

// write answers requests until ctx ends.
func (p *pusher) write(ctx context.Context) {
	defer p.closeProducer()
	tick := time.NewTicker(appendTimeout)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C: // an outage must end even if no sender tries again
			if p.obstacle(p.view()) == nil && p.failed.Swap(false) {
				p.health.Outage(nil)
			}
		case next := <-p.requests:
			for next != nil {
				next = p.writeBatch(ctx, next)
			}
		case <-ctx.Done():
		}
	}
}

// writeBatch answers a request and the requests that wait behind it. It returns the first request that did not fit, if
// any.
func (p *pusher) writeBatch(ctx context.Context, first *request) (rest *request) {
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	if err := p.openProducer(ctx, first.topic); err != nil {
		first.done <- err
		return nil
	}
	if first.bytes > p.maxBytes {
		first.done <- fmt.Errorf("%w: a batch of topic %s has at most %d bytes", connectors.ErrRecordRefused, first.topic, p.maxBytes)
		return nil
	}
	batch, rest := p.gather(first)
	var repeats []*request
	var err error
	if slices.ContainsFunc(batch, func(r *request) bool { return r.keyed }) {
		if err = p.keys.catchUp(ctx, p.client, first.topic); err == nil {
			batch, repeats = p.keys.sift(batch)
		}
	}
	if err == nil && len(batch) > 0 {
		err = p.store(ctx, batch)
	}
	for _, r := range append(batch, repeats...) {
		r.done <- err
	}
	return rest
}

func (p *pusher) gather(first *request) (batch []*request, rest *request) {
	batch = []*request{first}
	for bytes := first.bytes; ; {
		select {
		case r := <-p.requests:
			if bytes += r.bytes; bytes > p.maxBytes || r.topic != first.topic {
				return batch, r
			}
			batch = append(batch, r)
		default:
			return batch, nil
		}
	}
}

func (p *pusher) store(ctx context.Context, batch []*request) (err error) {
	var stored span
	stop := closeAfter(ctx, p.out)
	for _, r := range batch {
		if err == nil {
			err = p.out.add(r.records)
		}
		stored.offsets, stored.bytes = stored.offsets+int64(len(r.records)), stored.bytes+r.bytes
	}
	if err == nil {
		err = p.out.Flush(ctx)
	}
	stored.end = p.out.end()
	if !stop() || err != nil {
		p.closeProducer()
	}
	switch {
	case err == nil:
		p.appended(stored)
		p.keys.stored(batch, stored)
	case ctx.Err() != nil:
		err = errNoAnswer
	}
	return err
}

// closeAfter closes a producer when ctx ends, which is the only way to interrupt its Append. stop reports
// whether the producer is still open.
func closeAfter(ctx context.Context, p producer) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = p.Close() })
}

func (p *pusher) openProducer(ctx context.Context, topic string) error {
	if p.out != nil && p.out.topic == topic {
		return nil
	}
	p.closeProducer()
	configs, err := p.client.TopicConfigs(ctx, topic)
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return err
	}
	limit := connector.IntakeMaxBatchBytes
	if n, err := strconv.Atoi(configs["max.message.bytes"]); err == nil { // the limit may be lower on a cluster that does not let the pipeline set it
		limit = min(limit, n)
	}
	p.out, p.maxBytes = &encoder{producer: p.client.NewProducer(client.ProducerOptions{BatchBytes: limit}), topic: topic}, int64(limit-batchOverhead)
	return nil
}

func (p *pusher) closeProducer() {
	if p.out != nil {
		_ = p.out.Close() // only discards records
		p.out = nil
	}
}

var _ connectors.Intake = (*pusher)(nil)
