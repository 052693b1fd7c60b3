package intake

import (
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
)

// health passes a receiver's reports on, and notes for its reader whether it is connected.
type health struct {
	connectors.Health
	connected *atomic.Bool
}

// Outage implements connectors.Health.
func (h *health) Outage(err error) {
	h.connected.Store(err == nil)
	h.Health.Outage(err)
}

// end is called once the receiver no longer runs. A worker that stands by has no outage to show.
func (h *health) end() {
	h.connected.Store(false)
	h.Health.Outage(nil)
}
