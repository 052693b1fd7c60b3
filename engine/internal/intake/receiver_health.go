package intake

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/ownership"
)

// health passes a receiver's health reports on, and records whether the receiver is connected, for the reader of its
// intake.
type health struct {
	connectors.Health
	connected *atomic.Bool
	forget    func() // hides an outage without reporting its end
}

// Outage implements connectors.Health.
func (h *health) Outage(err error) {
	h.connected.Store(err == nil)
	h.Health.Outage(err)
}

// end is called once the receiver's context has ended.
func (h *health) end(ctx context.Context) {
	h.connected.Store(false)
	if errors.Is(context.Cause(ctx), ownership.ErrLost) { // a worker that stands by has no outage to show
		h.forget()
	}
}
