package program

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
)

// inlet is an app source.
type inlet struct {
	node   *dsl.Node
	sends  chan send
	inputs sync.Map // reflect.Type of T to a *sync.Pool of *Input[T]
}

// send appends the rows of one Send. running is done when the source stops receiving.
type send func(running context.Context, to connectors.Intake)

// serve runs sends until ctx ends. They run side by side, so that the intake can write them together.
func (in *inlet) serve(ctx context.Context, to connectors.Intake) {
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		select {
		case s := <-in.sends:
			running.Go(func() { s(ctx, to) })
		case <-ctx.Done():
		}
	}
}

// Send appends rows to the intake of an app source. Package millrace documents it.
func Send[T any](ctx context.Context, l *Link, source string, rows []T) (err error) {
	in := l.inlets[source]
	if in == nil {
		return l.unknown(dsl.Source, source)
	}
	pool := in.pool(reflect.TypeFor[T]())
	input, _ := pool.Get().(*Input[T])
	if input == nil {
		if input, err = NewInput[T](in.node.Source.Schema); err != nil {
			return Mismatch(in.node, err)
		}
	}
	defer pool.Put(input)
	records, _, err := input.Convert(rows)
	if err == nil {
		err = l.append(ctx, in, records)
	}
	if err != nil {
		return fmt.Errorf("send to %s: %w", source, err)
	}
	return nil
}

func (in *inlet) pool(t reflect.Type) *sync.Pool {
	pool, ok := in.inputs.Load(t)
	if !ok {
		pool, _ = in.inputs.LoadOrStore(t, &sync.Pool{})
	}
	return pool.(*sync.Pool)
}

// append offers records to the source until it has tried to write them. Repeating that could store them twice.
func (l *Link) append(ctx context.Context, in *inlet, records []connectors.IntakeRecord) error {
	done := make(chan error, 1)
	offer := func(running context.Context, to connectors.Intake) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(running, cancel)()
		done <- to.Append(ctx, records, nil)
	}
	var obstacle error
	for ctx.Err() == nil {
		select {
		case in.sends <- offer:
			if obstacle = <-done; !errors.As(obstacle, new(connector.Unwritten)) {
				return obstacle
			}
		case <-l.stopped:
			return l.why
		case <-ctx.Done():
		}
	}
	if obstacle != nil {
		return fmt.Errorf("%v: %w", obstacle, ctx.Err())
	}
	return ctx.Err()
}
