package capture

import (
	"context"
	"sync"

	"github.com/millrace/millrace/connectors"
)

// maxVisits bounds the checks, verifications and starts of replays that use one database at a time. The engine
// runs those of all sources at once, but PostgreSQL has ten WAL senders by default.
const maxVisits = 3

// visits holds a channel with that capacity for each address.
var visits sync.Map

// InTurn waits for a turn at the server with an address, which must be comparable, and calls visit.
func InTurn(ctx context.Context, address any, visit func() error) error {
	found, _ := visits.LoadOrStore(address, make(chan struct{}, maxVisits))
	turns := found.(chan struct{})
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
		return visit()
	case <-ctx.Done():
		return connectors.Transient(ctx.Err())
	}
}
