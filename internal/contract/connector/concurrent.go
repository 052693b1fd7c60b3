package connector

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// ConcurrentSink is a connectors.StagedSink that accepts several writers at once. The engine gives each
// task its own writer and does not call the sink's Write. Other sinks get one Write at a time.
type ConcurrentSink interface {
	connectors.StagedSink
	// NewWriter returns a writer for one goroutine. It lives for many epochs and is closed
	// before the next Recover.
	NewWriter() (StagedWriter, error)
}

// StagedWriter writes concurrently with the sink's other writers, but never during Prepare,
// Commit or Recover. The sink's Prepare covers the rows of all writers and keeps each
// writer's rows in order.
type StagedWriter interface {
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	Close() error
}
