package connectors

import "context"

// FindingReader is a Reader whose records can be read a second time. The engine does that to put the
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
