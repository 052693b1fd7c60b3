package connectors

import "context"

// LookaheadReader is a Reader that can show the rows after its last Read. The engine judges a jump in event
// time by them (`max_ahead`), also if the rows have Timestamps.
type LookaheadReader interface {
	// Lookahead returns a second reader of the split from pos, which has no effect on this one or on the source.
	// It does not end where a replay does, and sets AtEnd or returns io.EOF once it has caught up.
	Lookahead(ctx context.Context, pos []byte) (Reader, error)
}
