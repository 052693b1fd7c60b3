package program

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/gocall"
)

// outlet is an app sink.
type outlet struct {
	node    *dsl.Node
	newSink func() connectors.OutboxSink // nil without a subscriber
}

// Subscribe names the function that gets the rows of an app sink. Package millrace documents it.
func Subscribe[T any](l *Link, sink string, handle func(context.Context, Change[T]) error) error {
	o := l.outlets[sink]
	if o == nil {
		return l.unknown(dsl.Sink, sink)
	}
	out, err := NewOutput[T](o.node.Schema, o.node.Key)
	if err != nil {
		return Mismatch(o.node, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if o.newSink != nil {
		return fmt.Errorf("sink %s has a subscriber already; give each its own sink", sink)
	}
	o.newSink = func() connectors.OutboxSink { return &subscriber[T]{out: out, handle: handle} }
	return nil
}

// subscriber delivers row by row. After an error it continues with the row that has failed.
type subscriber[T any] struct {
	out    *Output[T]
	handle func(context.Context, Change[T]) error

	attempt *attempt    // of a delivery that is not complete
	waiting []Change[T] // its remaining rows
}

// Deliver implements connectors.OutboxSink.
func (s *subscriber[T]) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) (err error) {
	if s.attempt == nil || s.attempt.of.ID() != d.ID() {
		if s.attempt, s.waiting, err = s.out.changes(ctx, d); err != nil {
			return err
		}
	}
	var calls gocall.Counter // each delivery has its own watch
	for ; len(s.waiting) > 0; s.waiting = s.waiting[1:] {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c := s.waiting[0]
		calls.Count()
		err := call(func() error { return s.handle(ctx, c) })
		if mendable(ctx, err) {
			s.attempt.forget(c.at)
			return connectors.Transient(err)
		}
		c.Reject(err)
	}
	s.attempt.report(rowError)
	s.attempt, s.waiting = nil, nil
	return nil
}

// Close implements connectors.OutboxSink.
func (*subscriber[T]) Close() error { return nil }
