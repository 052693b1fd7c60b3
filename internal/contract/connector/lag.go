package connector

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
)

// AgeReporter is a connectors.LagReporter that can tell how old its waiting records are.
type AgeReporter interface {
	// WaitingSince returns when the oldest record was written that the last call of Lag has counted, for each of the
	// splits where it can find that out. The engine never calls it concurrently with Lag.
	WaitingSince(ctx context.Context, splits []connectors.Split) map[connectors.Split]time.Time
}
