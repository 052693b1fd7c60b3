package dataflow

import (
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
)

// Divert passes the rows that reach the end of the path to take. It returns the way into the sink that they
// would have taken.
func (c *SideChain) Divert(take func(*columnar.Batch) error) (push func(*columnar.Batch) error) {
	c.last.outs = []consumer{consumerFunc(take)}
	return c.sink.Push
}

// Deletes returns a builder of deletes, which it sends with write, for the keys of the sink's table.
func (c *SideChain) Deletes(write func(*columnar.Batch) error) *tablerows.Builder {
	return tablerows.NewBuilder(c.sink.node.Inputs[0][0].Schema(), plan.KeyColumns(c.sink.node), write)
}
