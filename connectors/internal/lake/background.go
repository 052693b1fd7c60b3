package lake

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// stepper is a reader that takes as long as the store does. A result without a Batch has no rows. With
// nothing to report, step waits a while and returns nil.
type stepper interface {
	step(ctx context.Context) (*connectors.Read, error)
	io.Closer
}

// background makes a connectors.Reader of a stepper.
//
// The engine interrupts a Read at the end of each epoch. A request that takes longer would never complete
// if it ended with the Read, so each step runs by itself and a later Read picks up its result.
type background struct {
	source  *source
	stepper stepper
	run     func()
	stop    context.CancelFunc
	running bool
	done    chan stepResult

	idle connectors.Read // repeats the last result, without rows
}

type stepResult struct {
	read *connectors.Read
	err  error
}

func (s *source) start(ctx context.Context, pos []byte, st stepper) *background {
	empty := &columnar.Batch{Schema: s.schema, Cols: make([]arrow.Array, len(s.schema.Columns)), Pos: &columnar.Positions{}}
	for i, c := range s.schema.Columns {
		empty.Cols[i] = columnar.NullArray(c.Type, 0)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	b := &background{source: s, stepper: st, stop: stop, done: make(chan stepResult, 1), idle: connectors.Read{Batch: empty, Next: append([]byte(nil), pos...)}}
	b.run = func() {
		read, err := st.step(ctx)
		b.done <- stepResult{read, err}
	}
	return b
}

// Read implements connectors.Reader.
func (b *background) Read(ctx context.Context) (*connectors.Read, error) {
	if !b.running {
		b.running = true
		go b.run()
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(connectors.Linger):
		return &b.idle, nil
	case r := <-b.done:
		b.running = false
		return b.accept(r.read, r.err)
	}
}

func (b *background) accept(read *connectors.Read, err error) (*connectors.Read, error) {
	switch {
	case errors.Is(err, ErrChanged): // the next listing tells what has happened
		return nil, connectors.Transient(err)
	case err != nil:
		return nil, err
	case read == nil:
		return &b.idle, nil
	case read.Batch == nil:
		read.Batch = b.idle.Batch
	}
	b.idle.Next, b.idle.AtEnd = append(b.idle.Next[:0], read.Next...), read.AtEnd
	return read, nil
}

// Committed implements connectors.Reader.
func (*background) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (b *background) Close() error {
	b.stop()
	if b.running {
		<-b.done
		b.running = false
	}
	return b.stepper.Close()
}

// pause waits for a part of Linger.
func pause(ctx context.Context) error {
	return wait.For(ctx, connectors.Linger/2)
}
