package connectors

import (
	"context"

	"github.com/millrace/millrace/operators/columnar"
)

// StagedSink is a two-phase commit sink: rows become durable first, and visible after the epoch
// commits. Commit and Recover must be idempotent, since a crash can repeat them.
//
// A worker that was frozen and replaced keeps calling its sink until the log refuses its commit,
// and may call Commit or Recover with an outdated handle. None of that may change committed rows
// or discard those of its successor.
type StagedSink interface {
	Write(b *columnar.Batch, rowError func(row int32, err error)) error
	// Prepare makes everything written since the last Prepare durable. The engine stores the handle
	// in the epoch's transaction; nil means that nothing was written.
	Prepare(ctx context.Context, epoch uint64) (handle []byte, err error)
	// Commit makes the handle's rows visible.
	Commit(ctx context.Context, handle []byte) error
	// Recover commits last, the latest committed handle (nil if none), and discards everything
	// else that this sink has staged. The engine calls it before the first Write and after every abort.
	Recover(ctx context.Context, last []byte) error
	Close() error
}
