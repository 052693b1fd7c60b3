package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
)

// backoff paces the attempts while a target is unavailable. Each pause is shortened at random, by up to half.
var backoff = wait.Backoff{First: 20 * time.Millisecond, Max: 10 * time.Second}

// trimTimeout keeps a trim from delaying deliveries for long. The next trim deletes what a failed trim has left.
const trimTimeout = 20 * time.Second

// partition is one partition of an outbox, with a goroutine that delivers it. The goroutine acts only on the committed
// progress in at, and its results take effect only when the coordinator has committed them.
type partition struct {
	box     *box
	id      client.TopicPartition
	sink    connectors.OutboxSink
	reader  *reader
	pace    pace
	changed wait.Signal // notified when new progress has committed

	writtenRows, writtenBytes atomic.Int64 // written by the open epoch
	completing                bool         // the open epoch commits done, with its error rows; the coordinator owns this
	extending                 bool         // the open epoch ends the postponement of done; the coordinator owns this
	postponedOnce             bool         // a failure has been postponed in this run; the goroutine owns this

	// The goroutine owns verifyAt and connected; see partition_verify.go.
	verifyAt   time.Time
	connected  bool        // the last attempt at a delivery has succeeded
	unverified atomic.Bool // the target may lack rows that count as delivered, so a run should not end yet

	mu       sync.Mutex
	target   string                   // see connectors.Finding
	at       committed.OutboxProgress // as committed
	done     *completion              // the result of the open delivery, until that result has committed
	boundary *boundary
	trimmed  int64
}

// completion is a delivery that the target has answered. It is immutable.
type completion struct {
	rejected  []rejectedRows
	postponed bool // see partition_extend.go
}

// run trims, delivers and finds boundaries until ctx ends or the sink fails permanently.
func (p *partition) run(ctx context.Context) error {
	for {
		p.mu.Lock()
		at := p.at
		done := p.done
		boundary := p.boundary
		trimmed := p.trimmed
		p.mu.Unlock()
		if p.box.node.Schema == dbcopy.Schema && at.Done == at.End { // a database copy is checked only with an empty outbox: waiting rows may end a table's suspension
			if err := dbcopy.LinkOf(p.box.env).CheckSinks(); err != nil {
				return err
			}
		}
		now, trimAt := time.Now(), time.UnixMilli(at.KeptMs).Add(p.box.set.Keep)
		unchecked := p.box.unchecked.Load()
		var err error
		switch {
		case at.Done == at.To && p.verifyDue():
			err = p.verifyIdle(ctx, at)
		case trimmed < at.Kept && !now.Before(trimAt):
			p.trim(ctx, at.Kept)
		case at.Done < at.To && unchecked && !p.box.cleared():
			err = p.retry(ctx, func() error { return p.box.checkTarget(ctx) })
		case at.Done < at.To && done == nil && !unchecked:
			err = p.retry(ctx, func() error { return p.deliver(ctx, at) })
		case p.limits().exceeded(at.Waiting) && (boundary == nil || boundary.from != at.To):
			err = p.retry(ctx, func() error { return p.findBoundary(ctx, at) })
		default:
			p.box.set.Wakeup.Notify() // only now, so that one commit has the completion and the boundary
			err = p.idle(ctx, now, trimAt, p.verifyAt, p.limits().nextAgeCheck(at, now))
		}
		if err != nil {
			return err
		}
	}
}

// idle waits for a commit, or until the earliest of the given times that is after now.
func (p *partition) idle(ctx context.Context, now time.Time, times ...time.Time) error {
	longest := time.Minute // in case the system clock is changed
	for _, t := range times {
		if t.After(now) {
			longest = min(longest, t.Sub(now))
		}
	}
	timer := time.NewTimer(longest)
	defer timer.Stop()
	select {
	case <-p.changed:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// retry calls try until it succeeds or fails permanently, and shows the outage meanwhile.
func (p *partition) retry(ctx context.Context, try func() error) error {
	for n := 0; ; n++ {
		err := try()
		if err != nil && (ctx.Err() != nil || !transient(err)) {
			return err
		}
		p.box.setOutage(p, err)
		if err == nil {
			return nil
		}
		pause := backoff.Delay(n)
		if err := wait.For(ctx, pause-rand.N(pause/2)); err != nil {
			return err
		}
	}
}

// transient reports whether err is an outage. A network error counts as an outage even if the connector has not marked
// it so.
func transient(err error) bool {
	return errors.Is(err, connectors.ErrTransient) || errno.IsNetwork(err)
}

// deliver makes one attempt at the open delivery.
func (p *partition) deliver(ctx context.Context, at committed.OutboxProgress) error {
	d := p.delivery(at)
	var reported rejections
	if p.box.hasCode { // the watch outlasts ctx; the sink itself handles cancellation
		watchdog := p.box.set.Watch(context.WithoutCancel(ctx), func() monitor.Activity { return monitor.Activity{Node: p.box.node} })
		defer watchdog.Stop()
	}
	began := time.Now()
	if err := p.send(ctx, at, reported.add); err != nil {
		return err
	}
	p.pace.observe(at.Open.Rows, time.Since(began))
	rejected, err := reported.rows(ctx, d, p.box.node.Schema)
	if err != nil {
		return err
	}
	done := &completion{rejected, p.postpone(rejected)}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = done
	return nil
}

// findBoundary reads the waiting records, and sets p.boundary to the longest run of them that fits in one delivery. The
// run has at least one record.
func (p *partition) findBoundary(ctx context.Context, at committed.OutboxProgress) error {
	c := &boundary{from: at.To, to: at.End, restMs: time.Now().UnixMilli()}
	var invalid error
	err := p.reader.scan(ctx, at.To, at.End, func(r *client.Records) bool {
		rows, _, err := readHeader(r.Value)
		if err != nil {
			invalid = fmt.Errorf("%s, offset %d: %w", p.id, r.Offset, err)
			return false
		}
		size := c.size.Plus(committed.Tally{Rows: int64(rows), Bytes: int64(len(r.Value))})
		if c.size.Rows > 0 && p.limits().exceeded(size) {
			c.to, c.restMs = r.Offset, r.Timestamp
			return false
		}
		c.size = size
		return true
	})
	if err := cmp.Or(err, invalid); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.boundary = c
	return nil
}

// trim deletes the records before an offset.
func (p *partition) trim(ctx context.Context, before int64) {
	limited, cancel := context.WithTimeout(ctx, trimTimeout)
	defer cancel()
	if err := p.reader.client.Trim(limited, p.id, before); err != nil && ctx.Err() == nil {
		p.box.set.Logger.Warn("could not delete delivered rows from an outbox; trying again with later ones", "sink", p.box.node.Name, "error", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trimmed = before
}

// due reports whether a commit would change the partition's progress, even without new rows.
func (p *partition) due(hurry bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.postponed() {
		return p.box.extends()
	}
	return p.limits().advance(p.at, partitionEvents{partial: p.box.holdsBack(), delivered: p.done != nil, boundary: p.boundary, trimmed: p.trimmed, target: p.target}, time.Now(), hurry) != p.at
}

// completeInEpoch adds the completed delivery, if any, to the open epoch, and returns its rejected rows.
func (p *partition) completeInEpoch() []rejectedRows {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.done == nil || p.completing || p.postponed() {
		return nil
	}
	p.completing = true
	return p.done.rejected
}

// next returns the progress that the open epoch commits. w must have flushed the epoch's rows.
func (p *partition) next(w committed.Writer, hurry bool) committed.OutboxProgress {
	n := partitionEvents{written: committed.Tally{Rows: p.writtenRows.Load(), Bytes: p.writtenBytes.Load()}, end: w.EndOffset(p.id), delivered: p.completing}
	p.mu.Lock()
	defer p.mu.Unlock()
	n.boundary = p.boundary
	n.trimmed = p.trimmed
	n.partial = p.box.holdsBack()
	n.target = p.target
	p.extending = p.postponed() && p.box.extends()
	n.extend = p.extending
	now := time.Now()
	next := p.limits().advance(p.at, n, now, hurry)
	if next.To != p.at.To {
		next.Nonce = fmt.Sprintf("%012x", rand.Uint64()>>16)
		next.OpenedMs = max(now.UnixMilli(), p.at.OpenedMs, connectors.UID(p.box.record.UID).Time().UnixMilli())
	}
	return next
}

// commit hands committed progress to the partition's goroutine.
func (p *partition) commit(at committed.OutboxProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.completing {
		p.done = nil
	} else if p.extending {
		p.endPostponement(at.To != p.at.To)
	}
	p.reset()
	if at != p.at {
		p.at = at
		p.changed.Notify()
	}
}

// reset clears the state of the open epoch, after a commit or an abort.
func (p *partition) reset() {
	p.completing, p.extending = false, false
	p.writtenRows.Store(0)
	p.writtenBytes.Store(0)
}
