package dataflow

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// Outage is the transient error of an operator that calls a service. No row is to blame.
type Outage struct {
	Node  *dsl.Node
	Cause error
}

func (o *Outage) Error() string {
	return fmt.Sprintf("operator %s (%s): %v", o.Node.Name, o.Node.Verb, o.Cause)
}

func (o *Outage) Unwrap() error { return o.Cause }

// callFailure returns the error to pass on if err comes from an operator's service, and otherwise nil.
func callFailure(n *dsl.Node, err error) error {
	switch {
	case n.Op == nil || n.Op.Calls == 0:
	case errors.Is(err, connectors.ErrTransient):
		return &Outage{n, err}
	case errors.As(err, new(*connectors.SetupError)):
		return fmt.Errorf("operator %s (%s): %w", n.Name, n.Verb, err)
	}
	return nil
}

// connect gives an operator that calls a service the context for its calls. That context ends with Builder.Close, or when a run
// that was asked to stop has waited long enough.
func (b *Builder) connect(n *dsl.Node, op operators.Operator) {
	caller, ok := op.(operator.Caller)
	if !ok {
		return
	}
	if b.calls == nil {
		ctx, cancel := context.WithCancelCause(b.ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			cancel(b.env.AwaitStopGrace(ctx))
		}()
		b.calls, b.closers = ctx, append(b.closers, func() error {
			cancel(errAborted)
			<-ended
			return nil
		})
	}
	caller.Connect(b.calls, operator.CallEnv{Dir: b.env.Connector(n).Dir, EpochBegan: b.env.EpochBegan})
}

// queuedRowBytes is the size assumed for a small row in an inbox.
const queuedRowBytes = 64

// inboxLimit returns the memory budget of all inboxes, at most limit. The budget is small if queued rows lead to calls of a
// service, since a barrier waits for all those calls.
func (b *Builder) inboxLimit(limit int64) int64 {
	for _, f := range b.env.Plan.Stages {
		if rows := b.env.Plan.RowsInFlight(f.Head); rows > 0 {
			limit = min(limit, int64(rows)*queuedRowBytes)
		}
	}
	return limit
}
