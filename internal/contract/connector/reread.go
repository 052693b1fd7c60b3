package connector

import (
	"context"

	"github.com/millrace/millrace/connectors"
)

// OriginalReader is a connectors.Reader that can show the record behind a row that failed or was late.
type OriginalReader interface {
	// Original returns the undecoded record of a row of the last Read, given its index in the
	// batch, or nil if it was not kept. The result is valid until the next Read.
	Original(row int) []byte
}

// FindingReader is a connectors.Reader whose records can be read a second time. The engine does that to put the
// whole record into the error row of a row that failed, so rows that succeed need not carry theirs.
type FindingReader interface {
	// NewFinder may be called from any goroutine, also while Read runs.
	NewFinder() Finder
}

// Finder reads single records of one split. One goroutine at a time calls it, with offsets that
// mostly ascend.
type Finder interface {
	// Find returns the record of the row at an offset of columnar.Positions. ok is false if the record
	// is gone, or if it is not certain which one it is. recent is set if the Reader itself returned the
	// row in this epoch; otherwise it may come from an earlier run. The result is valid until the next call.
	Find(ctx context.Context, offset int64, recent bool) (key, value []byte, ok bool)
	Close() error
}

// LookaheadReader is a connectors.Reader that can show the rows after its last Read. The engine judges a jump in event
// time by them (`max_ahead`), also if the rows have Timestamps.
type LookaheadReader interface {
	// Lookahead returns a second reader of the split from pos, which has no effect on this one or on the source.
	// It does not end where a replay does, and sets AtEnd or returns io.EOF once it has caught up.
	Lookahead(ctx context.Context, pos []byte) (connectors.Reader, error)
}
