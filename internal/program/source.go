package program

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/operators/spec"
)

// layoutEnd divides a cursor into the layout of the position's type and the position.
const layoutEnd = "\x00"

var errReturned = errors.New("emit was called after the source's function has returned")

// SourceSpec returns a source on the intake that read fills. The error names the field at fault.
func SourceSpec[C, P, T any](name, summary string, read func(context.Context, C, P, func(P, ...T) error) error) (*connectors.SourceSpec, error) {
	config, badConfig := bind.ConfigOf[C]()
	position, badPosition := bind.StateOf[P]()
	row, badRow := bind.Of[T]()
	if err := cmp.Or(badConfig, badPosition, badRow); err != nil {
		return nil, err
	}
	fields, err := withKeys(config.Fields(), connectors.IntakeFields)
	if err != nil {
		return nil, err
	}
	plan := func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		if in.Schema != nil {
			e := spec.Errorf(in.Config.Pos, "unknown-key", "%s has the columns %s", name, row.Schema())
			e.Hint = "remove schema"
			return nil, e
		}
		c, err := config.Decode(in.Config)
		if err != nil {
			return nil, err
		}
		s := &source[P, T]{position, row, func(ctx context.Context, from P, emit func(P, ...T) error) error { return read(ctx, c, from, emit) }}
		in.Schema = row.Schema()
		return planIntake(in, &connectors.IntakePlan{Receive: s.receive})
	}
	addition.Note(dsl.Source.String(), name, slices.Concat(row.Warnings(), position.Warnings()))
	return &connectors.SourceSpec{Name: name, Summary: summary, Fields: fields, Record: []connectors.Part{topic.ReceivedPart}, Plan: plan}, nil
}

func planIntake(in connectors.SourceInput, intake *connectors.IntakePlan) (*connectors.SourcePlan, error) {
	in.Format = connectors.Format{Name: intakeFormat, Config: spec.Config{Pos: in.Config.Pos}}
	return topic.PlanIntake(in, connectors.SourcePlan{Intake: intake})
}

// source is a program's source with its configuration.
type source[P, T any] struct {
	position *bind.State[P]
	row      *bind.Row[T]
	read     func(ctx context.Context, from P, emit func(P, ...T) error) error
}

// receive is connectors.IntakePlan.Receive.
func (s *source[P, T]) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	from, err := s.resume(to.Cursor())
	if err != nil {
		return fmt.Errorf("its stored position does not fit the program's type: %w; restore the type, or rename the source to start afresh", err)
	}
	e := &emitter[P, T]{position: s.position, to: to, connected: sync.OnceFunc(func() { env.Health().Outage(nil) })}
	if e.encoder, err = newEncoder(s.row, s.row.Schema()); err != nil {
		return err
	}
	err = call(func() error {
		return s.read(ctx, from, func(next P, rows ...T) error { return e.emit(ctx, next, rows) })
	})
	if failed := e.close(); failed != nil || err == nil { // a function that has ignored a failure has not read everything
		return failed
	}
	return retried(ctx, err)
}

// resume returns the position in a cursor, or the zero P if there is none.
func (s *source[P, T]) resume(cursor []byte) (from P, err error) {
	layout, position, stored := bytes.Cut(cursor, []byte(layoutEnd))
	if !stored {
		return from, nil
	}
	if err = s.position.Reads(string(layout)); err == nil {
		err = s.position.Decode(position, &from)
	}
	return from, err
}

// emitter appends the rows of one call of a source's function.
type emitter[P, T any] struct {
	position  *bind.State[P]
	connected func()

	mu      sync.Mutex // guards the rest, and keeps appends in order
	to      connectors.Intake
	encoder *encoder[T]
	next    P // keeps emit's argument off the heap
	cursor  []byte
	failed  error // after which nothing is appended, so that the position skips no row
}

func (e *emitter[P, T]) emit(ctx context.Context, next P, rows []T) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failed = cmp.Or(e.failed, ctx.Err()); e.failed != nil {
		return e.failed
	}
	e.cursor = append(append(e.cursor[:0], e.position.Layout()...), layoutEnd...)
	e.next = next
	if e.cursor, e.failed = e.position.Append(e.cursor, &e.next); e.failed != nil {
		e.failed = permanent.Mark(fmt.Errorf("its position: %w", e.failed))
		return e.failed
	}
	if e.failed = e.to.Append(ctx, e.encoder.encode(rows), e.cursor); e.failed == nil {
		e.connected()
	}
	return e.failed
}

// close refuses further rows, and returns the error of an emit that has failed.
func (e *emitter[P, T]) close() (failed error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	failed, e.failed = e.failed, errReturned
	return failed
}
