package outbox

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/kafka/client"
)

// A target can lose delivered rows, for example in a failover, or be replaced by another. This file calls the sink's
// Verify to compare the target with the committed progress, and resends the rows that the outbox still holds.

const (
	// verifyEvery is well below DefaultKeep, so that a target that has lost rows can still get them.
	verifyEvery = time.Minute
	// verifyAgainAfter is the pause after an idle writer has failed to reach its target.
	verifyAgainAfter = 5 * time.Second
)

// Delivered returns the argument for a sink's Verify: what one partition has delivered, and which rows the outbox still
// holds.
func Delivered(ctx context.Context, c *client.Client, id client.TopicPartition, box *committed.Outbox, at committed.OutboxProgress) (connectors.Delivered, error) {
	d := connectors.Delivered{
		UID: connectors.UID(box.UID), Partition: id.Partition, Start: at.Start, Held: at.Start, To: at.Done, Open: at.To,
		Nonce: at.Nonce, Target: at.Target, Inherits: box.Inherits, Resent: at.Resent > 0 && at.Done <= at.Resent,
	}
	if at.Kept == at.Start {
		return d, nil
	}
	starts, err := c.ListOffsets(ctx, client.Earliest, id)
	if errors.Is(err, client.ErrUnknownTopic) {
		d.Held, err = at.Done, nil
	}
	d.Held = max(d.Held, starts[id])
	return d, err
}

// verifyDue reports whether the target should be verified before anything else is done.
func (p *partition) verifyDue() bool {
	return p.box.plan.Verify != nil && !time.Now().Before(p.verifyAt)
}

// verify compares the target with the committed progress, and reports whether the target lacks rows that the outbox
// holds.
func (p *partition) verify(ctx context.Context, at committed.OutboxProgress) (behind bool, err error) {
	d, err := Delivered(ctx, p.reader.client, p.id, &p.reader.outbox, at)
	if err != nil {
		return false, connectors.Transient(err)
	}
	found, err := p.box.plan.Verify(ctx, p.box.env, d)
	switch {
	case err != nil:
		return false, err
	case found.Broken:
		return false, p.box.env.Broken(found.Verdict)
	case found.Reason != "":
		p.box.env.Doubt(found.Reason)
	}
	p.verifyAt = time.Now().Add(verifyEvery)
	if d.HasRows() { // until rows have been delivered, any target is acceptable
		p.mu.Lock()
		defer p.mu.Unlock()
		p.target = cmp.Or(found.Target, p.target)
	}
	return found.Behind, nil
}

// verifyIdle verifies a target while no delivery is open, and resends the rows that the target has lost. A failure to
// reach the target delays no row, so it is not shown as an outage.
func (p *partition) verifyIdle(ctx context.Context, at committed.OutboxProgress) error {
	behind, err := p.verify(ctx, at)
	if isBroken(err) {
		return err
	}
	if err != nil {
		p.verifyAt = time.Now().Add(verifyAgainAfter)
		p.box.set.Logger.Debug("could not verify a sink's target", "sink", p.box.node.Name, "error", p.box.set.Plan.Graph.Hide(err.Error()))
	}
	if behind {
		p.unverified.Store(true)
		return p.retry(ctx, func() error { return p.send(ctx, at, func(connectors.RowID, error) {}) })
	}
	p.unverified.Store(false)
	return ctx.Err()
}

// send makes one attempt at a delivery, and verifies the target first if that is due. Errors of the setup are left to
// Deliver, which explains them.
func (p *partition) send(ctx context.Context, at committed.OutboxProgress, rowError func(connectors.RowID, error)) error {
	if p.box.plan.Verify == nil {
		return p.sink.Deliver(ctx, p.delivery(at), rowError)
	}
	if !p.connected || p.verifyDue() {
		if _, err := p.verify(ctx, at); isBroken(err) || transient(err) {
			return err
		}
	}
	err := p.sink.Deliver(ctx, p.delivery(at), rowError)
	p.connected = err == nil
	switch {
	case err == nil && at.Done == at.Start: // the first delivery may have created the target, whose identity commits with the completion
		at.Done = at.To
		if _, err := p.verify(ctx, at); err != nil {
			p.verifyAt = time.Time{}
		}
	case err == nil:
		err = p.recordTablePositions(ctx)
	case !transient(err) && ctx.Err() == nil: // Verify may find that the target is broken, which explains the error
		if _, verdict := p.verify(ctx, at); isBroken(verdict) {
			return verdict
		}
	}
	if err == nil {
		p.unverified.Store(false)
	}
	return err
}

// recordTablePositions is for the sink of a database copy, which writes many tables. It asks Verify for the position of
// each table, so that these commit with the delivery's completion: the outbox's offset does not show how far one table
// should be. Such a sink answers from memory.
func (p *partition) recordTablePositions(ctx context.Context) error {
	if _, ok := connectors.Service[*dbcopy.Link](p.box.env); !ok {
		return nil
	}
	found, err := p.box.plan.Verify(ctx, p.box.env, connectors.Delivered{UID: connectors.UID(p.reader.outbox.UID)})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = cmp.Or(found.Target, p.target)
	return err
}

func isBroken(err error) bool { return errors.As(err, new(*connectors.BrokenError)) }
