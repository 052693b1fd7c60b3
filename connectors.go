package millrace

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/program"
)

// Permanent marks an error that no retry can mend. It returns nil for nil.
func Permanent(err error) error { return permanent.Mark(err) }

// Change is a committed row on its way to a Sink or a subscriber:
//
//	Row     T
//	Deleted bool   // a table no longer has the row's key; of Row, only the key is certain
//	ID() string    // only this row has it, and keeps it through retries, crashes and take-overs
//	Reject(error)  // makes this row an error row, unless it is tried again
type Change[T any] = program.Change[T]

// Writer is an open Sink:
//
//	Write func(ctx context.Context, batch []Change[T]) error
//	Close func() error // may be nil
//
// Write returns nil once the target has the batch. After an error it is called again with the same batch, with growing
// pauses. A Permanent error or a panic makes all its rows error rows. A batch also keeps its rows after a crash, so the
// ID of the first one identifies it. One goroutine at a time calls a Writer.
type Writer[T any] = program.Writer[T]

// Sink registers a sink, which writes committed rows at least once. C is its configuration, and each field of T reads
// the column of its name. The sink also has the keys batch, writers and max_backlog.
//
// Only a run calls open, once for each of the sink's writers, before their first rows. It does so again after an error, or a
// Close. A Permanent error or a panic there ends the run.
func Sink[C, T any](name string, open func(C) (Writer[T], error), opts ...Option) {
	s, err := program.SinkSpec(name, apply(opts).summary, open)
	if err == nil {
		err = addVerb(dsl.Sink, name, s, connectors.Default.AddSink, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Sink(%q): %v", name, err))
	}
}

// Source registers a source. C is its configuration, the fields of T are its columns, and P is a position in what it
// reads, such as an offset. The source also has the keys max_backlog and keep.
//
// One worker at a time calls read, with the last position that was stored, or the zero P. emit stores rows together with the
// position after them, and returns once both are durable. So a source that can resume exactly repeats no row.
// Each emit is a transaction; pass it many rows. Windows wait for the source until its first emit, which needs no rows.
//
// read must return when ctx ends or emit fails. It is called again after an error, with growing pauses, but a Permanent
// one or a panic ends the run. After nil the pipeline keeps running without further rows.
func Source[C, P, T any](name string, read func(ctx context.Context, c C, from P, emit func(next P, rows ...T) error) error, opts ...Option) {
	s, err := program.SourceSpec(name, apply(opts).summary, read)
	if err == nil {
		err = addVerb(dsl.Source, name, s, connectors.Default.AddSource, opts)
	}
	if err != nil {
		panic(fmt.Sprintf("millrace.Source(%q): %v", name, err))
	}
}
