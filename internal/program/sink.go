package program

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/operators/spec"
)

// Writer is the functions of a program's sink. Package millrace documents it.
type Writer[T any] struct {
	Write func(ctx context.Context, batch []Change[T]) error
	Close func() error
}

// SinkSpec returns a sink on the outbox that hands each delivery to a Writer. The error names the field at fault.
func SinkSpec[C, T any](name, summary string, open func(C) (Writer[T], error)) (*connectors.SinkSpec, error) {
	config, err := bind.ConfigOf[C]()
	if err != nil {
		return nil, err
	}
	if _, err := bind.Of[T](); err != nil {
		return nil, err
	}
	fields, err := withKeys(config.Fields(), batching.Fields("a batch", "1000", "1MiB", "0s"))
	if err != nil {
		return nil, err
	}
	plan := func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		c, err := config.Decode(in.Config)
		if err != nil {
			return nil, err
		}
		out, err := NewOutput[T](in.Schema, in.Key)
		if err != nil {
			return nil, spec.Errorf(in.Config.Pos, "type-mismatch", "%s cannot take the rows of %s: %v", name, in.Name, err)
		}
		outbox := batching.Plan(in.Config)
		settings, _ := json.Marshal(c) // without them, all sinks of this verb count as one target
		outbox.Receiver = name + string(settings)
		outbox.New = func(connectors.Env) (connectors.OutboxSink, error) {
			return &sink[T]{out: out, open: func() (Writer[T], error) { return open(c) }}, nil
		}
		return &connectors.SinkPlan{Guarantee: connectors.AtLeastOnce, Outbox: outbox, Warnings: bind.Warn(in.Config.Pos, name, out.match.Warnings())}, nil
	}
	return &connectors.SinkSpec{Name: name, Summary: summary, Fields: fields, Tables: true, Plan: plan}, nil
}

// sink delivers one partition of an outbox. It opens its writer for the first rows, since that may wait.
type sink[T any] struct {
	out    *Output[T]
	open   func() (Writer[T], error)
	writer Writer[T] // zero until it is open
}

// Deliver implements connectors.OutboxSink.
func (s *sink[T]) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if err := call(s.connect); err != nil {
		return retried(ctx, err)
	}
	a, changes, err := s.out.changes(ctx, d)
	if err != nil {
		return err
	}
	if len(changes) > 0 {
		err = call(func() error { return s.writer.Write(ctx, slices.Clone(changes)) }) // it may reorder or filter its copy
	}
	if mendable(ctx, err) {
		return connectors.Transient(err)
	}
	for _, c := range changes {
		c.Reject(err)
	}
	a.report(rowError)
	return nil
}

func (s *sink[T]) connect() error {
	if s.writer.Write != nil {
		return nil
	}
	w, err := s.open()
	switch {
	case err != nil:
		return err
	case w.Write == nil:
		return permanent.Mark(errors.New("its Writer has no Write"))
	}
	s.writer = w
	return nil
}

// Close implements connectors.OutboxSink.
func (s *sink[T]) Close() error {
	if s.writer.Close == nil {
		return nil
	}
	return call(s.writer.Close)
}
