package dataflow

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// SideChain is a chain from a table to one of its sinks that bypasses every other reader. The coordinator uses it to write to
// that sink while the tasks are paused.
type SideChain struct {
	*chain
	first, last *port // the ends of the path from the table to the sink
	sink        *sinkInput
}

// SideChain builds the side chain of a table's sink.
func (b *Builder) SideChain(sink *dsl.Node) (*SideChain, error) {
	path := plan.PathTo(sink.Inputs[0][0])
	c, err := b.chain(b.env.Plan.SideFragment(sink), &gate{ctx: b.ctx})
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", sink.Name, err)
	}
	last := c.ports[plan.PortOf(sink.Inputs[0][0])]
	side := &SideChain{c, c.ports[plan.PortOf(path.Edges[0])], last, last.outs[0].(*sinkInput)}
	b.sideChains = append(b.sideChains, side)
	return side, nil
}

// FlushSideChains sends on the rows that have failed in side chains.
func (b *Builder) FlushSideChains() error {
	for _, side := range b.sideChains {
		if err := side.fails.flush(); err != nil {
			return err
		}
	}
	return nil
}

// SetWatermarkHeader sets the watermark header of the batches that the side chain writes to a topic. The caller's epochs must write nothing
// else to that topic, since a record batch has one header for all its rows.
func (c *SideChain) SetWatermarkHeader(header sinkwatermark.HeaderValue) {
	if sink, able := c.sink.log.(connector.WatermarkSink); able {
		sink.CarryWatermark(func(bool) (sinkwatermark.HeaderValue, bool) { return header, true })
	}
}

// Push sends rows of the table along the path.
func (c *SideChain) Push(b *columnar.Batch) error { return c.first.Push(b) }

// Write sends changes straight to the sink, bypassing the path and the sink's ledger.
func (c *SideChain) Write(b *columnar.Batch) error {
	defer c.sink.timer.Enter().Resume()
	if err := c.sink.send(b); err != nil {
		return err
	}
	return c.fails.flush()
}

// newChained creates an operator for a chain. A keyed operator that only regroups is part of a chain only in a side chain. Each
// key passes there once, so passOn can replace the operator.
func newChained(n *dsl.Node) (operators.Operator, error) {
	if n.Op.Regroups {
		return passOn{}, nil
	}
	return n.Op.New()
}

// passOn emits its input.
type passOn struct{}

func (passOn) Open(*operators.Context) error { return nil }

func (passOn) Process(_ int, b *columnar.Batch, out operators.Output) error { return out.Emit(b) }

func (passOn) Timer(int32, []byte, int64, operators.Output) error { return nil }

func (passOn) Watermark(int64, operators.Output) error { return nil }

func (passOn) Close() error { return nil }

// SideWriter returns a function that writes to a table's sink. It builds the side chain on first use.
func (ex *Execution) SideWriter(sink *dsl.Node) func(*columnar.Batch) error {
	var side *SideChain
	return func(rows *columnar.Batch) (err error) {
		if side == nil {
			if side, err = ex.build.SideChain(sink); err != nil {
				return err
			}
		}
		defer side.reportLosses()
		return side.Write(rows)
	}
}

// keyDeleter sends a table's rows along a side chain, and deletes from the sink the key of each row that does not arrive there,
// because it is filtered out or fails.
type keyDeleter struct {
	side              *SideChain
	tableKey, sinkKey []int
	keys              tablerows.Encoder
	arrived           map[string]bool // the keys that the sink has accepted, of the batch that is being pushed
	deletes           *tablerows.Builder
}

// Deleting returns a function like Push that also deletes the keys of the rows that do not arrive at the sink.
func (c *SideChain) Deleting() func(*columnar.Batch) error {
	sink := c.sink.node
	table := plan.PathTo(sink.Inputs[0][0]).Origin
	d := &keyDeleter{side: c, sinkKey: plan.KeyColumns(sink), arrived: map[string]bool{}}
	for _, name := range table.Table.Key {
		d.tableKey = append(d.tableKey, table.Schema.Index(name))
	}
	d.deletes = tablerows.NewBuilder(sink.Inputs[0][0].Schema(), d.sinkKey, c.Write)
	c.last.outs = []consumer{consumerFunc(d.arrive)}
	return d.Push
}

func (d *keyDeleter) Push(b *columnar.Batch) error {
	clear(d.arrived)
	if err := d.side.first.Push(b); err != nil {
		return err
	}
	d.keys.Columns(b, d.tableKey, 1)
	for i := range b.Selected() {
		if d.arrived[string(d.keys.Key(i))] {
			continue
		}
		if err := d.deletes.Delete(d.keys.Key(i)); err != nil {
			return err
		}
	}
	return d.deletes.Flush()
}

func (d *keyDeleter) arrive(b *columnar.Batch) error {
	if err := d.side.sink.Push(b); err != nil {
		return err
	}
	d.keys.Columns(b, d.sinkKey, 1)
	for i := range b.Selected() {
		d.arrived[string(d.keys.Key(i))] = !slices.Contains(d.side.sink.failed, i)
	}
	return nil
}

type consumerFunc func(*columnar.Batch) error

func (f consumerFunc) Push(b *columnar.Batch) error { return f(b) }

// Divert passes the rows that reach the end of the path to take, instead of the sink. It returns the function that pushes rows
// to the sink.
func (c *SideChain) Divert(take func(*columnar.Batch) error) (push func(*columnar.Batch) error) {
	c.last.outs = []consumer{consumerFunc(take)}
	return c.sink.Push
}

// Deletes returns a builder of deletes, which it sends with write, for the keys of the sink's table.
func (c *SideChain) Deletes(write func(*columnar.Batch) error) *tablerows.Builder {
	return tablerows.NewBuilder(c.sink.node.Inputs[0][0].Schema(), plan.KeyColumns(c.sink.node), write)
}
