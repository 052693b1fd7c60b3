package intake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

// stopGrace is how long an append that has begun may take after its receiver was asked to end. Without that time, every
// clean stop could leave records that are stored but not acknowledged, and so come again.
const stopGrace = 2 * time.Second

// firstWindow is how many offsets before the end the search for a cursor begins.
const firstWindow = 8

// puller is the connectors.Intake of a source with one owner: only the active worker receives. Each append is a
// transaction whose last record is the cursor, the position from which the connector resumes.
type puller struct {
	*queue
	health connectors.Health
	out    encoder
	commit func(context.Context) error
	cursor []byte

	storing wait.Lock // held during store; an append may still be running when Receive returns
}

func (p *puller) close() {
	p.storing.Acquire(context.Background())
	defer p.storing.Release()
	_ = p.out.Close() // only discards records
}

// pull calls the Receive of a source with one owner, after fencing all earlier calls.
func (s *Set) pull(ctx context.Context, q *queue, env connectors.Env) error {
	if err := confirm(ctx, env); err != nil {
		return connectors.Transient(err)
	}
	p := &puller{queue: q, health: env.Health(), out: encoder{topic: q.Topic()}, storing: wait.NewLock()}
	err := s.fence(ctx, p)
	defer p.close()
	if err != nil {
		return err
	}
	var at int64
	if p.cursor, at, err = q.lastCursor(ctx, p.out.topic, client.HighWatermark); err != nil {
		return connectors.Transient(fmt.Errorf("find where to resume: %w", err))
	}
	if start, end, _ := extent(ctx, q.client, p.out.topic, client.HighWatermark); start > 0 && at == end { // a trim keeps the last cursor
		s.Logger.Warn("the intake has lost the source's position, so the source starts afresh and can miss or repeat rows; raise the topic's retention", "source", q.node.Name, "topic", p.out.topic)
	}
	return q.node.Source.Intake.Receive(ctx, env, p)
}

func confirm(ctx context.Context, env connectors.Env) error {
	owner, _ := connectors.Service[connectors.Ownership](env)
	return owner.Confirm(ctx)
}

// fence gives p a producer, and fences earlier producers of the intake unless the log has no transactions. p has the
// producer even after an error.
func (s *Set) fence(ctx context.Context, p *puller) error {
	if s.AtLeastOnce {
		plain := s.Client.NewProducer(client.ProducerOptions{})
		p.out.producer, p.commit = plain, plain.Flush
		return nil
	}
	id := s.Plan.IntakeID(p.node)
	txn := s.Client.NewTxnProducer(client.TxnOptions{TransactionalID: id})
	p.out.producer, p.commit = txn, func(ctx context.Context) error { return txn.End(ctx, true) }
	switch err := txn.Init(ctx); {
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return access.Needs{Pipeline: s.Plan.Graph.Name, Principal: s.Principal, TransactionalID: id}.Explain(err, nil, true)
	case err != nil:
		return connectors.Transient(fmt.Errorf("take over the intake: %w", err))
	}
	return nil
}

// Cursor implements connectors.Intake.
func (p *puller) Cursor() []byte { return p.cursor }

// Append implements connectors.Intake.
func (p *puller) Append(ctx context.Context, records []connectors.IntakeRecord, cursor []byte) error {
	if cursor == nil {
		cursor = p.cursor
	}
	if len(records) == 0 && bytes.Equal(cursor, p.cursor) {
		return nil
	}
	if err := p.awaitRoomOrReport(ctx); err != nil {
		return err
	}
	writing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })()
	if err := p.store(writing, records, cursor); err != nil {
		return connectors.Transient(fmt.Errorf("append to the intake: %w", err))
	}
	p.cursor = bytes.Clone(cursor)
	const cursorAndMarker = 2
	p.appended(span{p.out.end(), int64(len(records)) + cursorAndMarker, sizeOf(records)})
	return nil
}

// awaitRoomOrReport waits until records may be appended. A long wait is shown as an outage, since the external system
// may drop what it cannot queue.
func (p *puller) awaitRoomOrReport(ctx context.Context) error {
	briefly, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	_, obstacle := p.awaitRoom(briefly)
	if obstacle == nil {
		return nil
	}
	if ctx.Err() == nil {
		p.health.Outage(obstacle)
	}
	if _, obstacle = p.awaitRoom(ctx); obstacle != nil {
		return connectors.Transient(obstacle)
	}
	p.health.Outage(nil)
	return nil
}

func (p *puller) store(ctx context.Context, records []connectors.IntakeRecord, cursor []byte) error {
	p.storing.Acquire(context.Background())
	defer p.storing.Release()
	if cursor != nil {
		cursor = append(p.cursorPrefix(), cursor...)
	}
	stop := closeAfter(ctx, p.out)
	err := p.out.add(records)
	if err == nil {
		err = p.out.Append(p.out.topic, 0, time.Now().UnixMilli(), []byte(connector.IntakeCursorKey), cursor)
	}
	if !stop() {
		return ctx.Err()
	}
	if err != nil {
		return err
	}
	return p.commit(ctx)
}

// cursorPrefix returns the prefix of a stored cursor. It holds the connector's type, so that a source whose type was
// changed ignores the cursor.
func (q *queue) cursorPrefix() []byte { return []byte(q.node.Verb + ":") }

// lastCursor returns the last committed cursor and its offset, or else nil and the end offset. It searches backwards in
// growing steps, since aborted records may follow the cursor.
func (q *queue) lastCursor(ctx context.Context, topic string, until client.OffsetSpec) (cursor []byte, offset int64, err error) {
	start, end, err := extent(ctx, q.client, topic, until)
	offset = end
	for to, size := end, int64(firstWindow); err == nil && offset == end && to > start; to, size = to-size, 8*size {
		err = scan(ctx, q.client, topic, max(to-size, start), to, func(r *record.Record) bool {
			if string(r.Key) == connector.IntakeCursorKey {
				cursor, offset = bytes.Clone(r.Value), r.Offset
			}
			return true
		})
	}
	if cursor, ok := bytes.CutPrefix(cursor, q.cursorPrefix()); ok {
		return cursor, offset, err
	}
	return nil, offset, err
}

var _ connectors.Intake = (*puller)(nil)
