package connector

import (
	"context"

	"github.com/millrace/millrace/connectors"
)

// Beginner is a source of a topic that tells where its configured start is now, and whether that moves
// with the partition's end.
type Beginner interface {
	Begin(ctx context.Context, split connectors.Split) (offset int64, moves bool, err error)
}

// Forgetter is a Resumer whose splits can be gone for good, as deleted files are.
type Forgetter interface {
	// Gone returns committed splits that the last call of Splits has not listed and that need no record any longer. summary
	// is one position for them and for all that were forgotten before, which Resume and a connectors.Replayer get back.
	Gone() (splits []string, summary []byte)
}

// Restarter is a source that can tell whether a split without position and marks yields the rows up to until again.
type Restarter interface {
	Restarts(split connectors.Split, until []byte) bool
}

// StandbySource is a source that holds resources, such as open files, between executions.
type StandbySource interface {
	// StandBy releases them, because another worker reads the source now.
	StandBy()
}
