package dataflow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// Reject applies a sink's error policy to rows that its target has rejected, epochs after they passed
// the sink. causes has an entry for each row. The coordinator calls it while no task writes.
func (b *Builder) Reject(sink *dsl.Node, rows *columnar.Batch, causes []error) error {
	if sink.OnError.Action != dsl.Drop && slices.Contains(b.env.Plan.Consumers[plan.Port{Name: plan.ErrorsPort}], plan.Input{Node: sink}) {
		return &RowFailure{Node: sink.Name, Cause: fmt.Errorf("its target rejects an error row, which would come back to it: %w", causes[0]), comesBack: true}
	}
	c := b.errorChains[sink]
	if c == nil {
		var err error
		if c, err = b.chain(b.env.Plan.ErrorFragment(sink), &gate{ctx: b.ctx}); err != nil {
			return fmt.Errorf("sink %s: %w", sink.Name, err)
		}
		c.watermarkGauge.Set(columnar.MaxTime) // this chain holds no watermark back
		b.errorChains[sink] = c
	}
	for row, cause := range causes {
		c.fails.row(sink, rows, int32(row), cause)
	}
	err := c.fails.flush()
	c.reportLosses()
	if row, ok := errors.AsType[*RowFailure](err); ok && row.Node == sink.Name {
		row.delivered, row.replaceable = true, sink.Sink.Outbox.Extendable && row.Rate == 0
	}
	return err
}

// Reject is Builder.Reject, between a barrier and its announcement.
func (ex *Execution) Reject(sink *dsl.Node, rows *columnar.Batch, causes []error) error {
	return ex.build.Reject(sink, rows, causes)
}
