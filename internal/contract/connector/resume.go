package connector

import (
	"context"

	"github.com/millrace/millrace/connectors"
)

// Resumer is a connectors.Source whose splits depend on what was already read, such as rotated files.
// If it is a connectors.Replayer, it is also asked for splits that it no longer lists, unless it is Whole.
type Resumer interface {
	// Resume is called before each Splits, with the last committed position of every split
	// that the source ever had, by the split's ID.
	Resume(committed map[string][]byte)
}

// Marker is a connectors.Source that remembers more than fits a position, such as the objects that it has read.
type Marker interface {
	// ResumeMarks hands over a split's committed Read.Marks before the split is opened at its committed
	// position, or replayed up to it. The values must not be modified.
	ResumeMarks(split string, marks map[string][]byte)
}

// SweptSource is a connectors.Source whose readers can ask for a reread.Sweep.
type SweptSource interface {
	// Scan returns a reader of all records that a split has, and the offset at which the split begins. Its positions are
	// offsets. It meets at least one record of each key that has one throughout, even during a compaction.
	Scan(ctx context.Context, split connectors.Split) (r connectors.Reader, start int64, err error)
}
