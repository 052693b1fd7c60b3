package connector

import (
	"context"

	"github.com/millrace/millrace/connectors"
)

// EndFinder is a connectors.Source or a connectors.ChangefeedReader that can ask where its input ends at present. A lookup
// joins a row only once the sources of its table have been read to such an end.
type EndFinder interface {
	// FindEnds asks for an end that follows all rows which the other side has acknowledged before the call. One goroutine
	// calls it, while others read.
	FindEnds(ctx context.Context, splits []connectors.Split) (Reached, error)
}

// Reached reports whether a split has been read to an end. The goroutine that reads the split calls it between reads, with
// the position after the last read, or nil.
type Reached func(split connectors.Split, position []byte) bool
