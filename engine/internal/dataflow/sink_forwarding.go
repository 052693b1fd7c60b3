package dataflow

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// forwarding is the part of a split's chain that leads to sinks which forward the source's records, with their keys and
// tombstones; see internal/contract/connector/forward.go.
type forwarding struct {
	sinks      []*forwardingInput
	records    *connector.ForwardedRecords // the records of the read that is being pushed
	tombstones []int32                     // the read's tombstones that have not failed
	keys       *connector.RecordKeys       // of that read, for the sinks that do not forward; see internal/contract/connector/keys.go
}

// forwardingInput collects the rows of one read for a sink that forwards. The rows arrive port by port, and the tombstones
// last, but must be written in their partition's order.
type forwardingInput struct {
	sink   *sinkInput
	edited *editedRows // nil if the sink has no format, so that all pushes of a read have the same columns
	batch  columnar.Batch
	rows   []int32
}

// input returns the consumer for a sink's rows.
func (f *forwarding) input(s *sinkInput) consumer {
	if s.node.Forwards == nil {
		return s
	}
	in := &forwardingInput{sink: s}
	if s.node.Format.Name != "" {
		in.edited = newEditedRows(s.node.Schema)
	}
	f.sinks = append(f.sinks, in)
	return in
}

// begin fetches the records of a reader's last read. It is called after columns.complete, which may have failed some of them.
func (f *forwarding) begin(reader any, columns *recordColumns) {
	f.records, f.tombstones = nil, f.tombstones[:0]
	if r, ok := reader.(connector.KeyReader); ok {
		f.keys = r.Keys()
	}
	if r, ok := reader.(connector.ForwardingReader); ok {
		f.records = r.Records()
	}
	if f.records == nil {
		return
	}
	for _, row := range f.records.Tombstones {
		if columns == nil || len(columns.lost) == 0 || !columns.lost[row] {
			f.tombstones = append(f.tombstones, row)
		}
	}
}

func (in *forwardingInput) Push(b *columnar.Batch) error {
	if in.edited != nil {
		in.edited.add(b)
	}
	in.batch = *b
	in.rows = slices.AppendSeq(in.rows, b.Selected())
	return nil
}

func (in *forwardingInput) flush(read *columnar.Batch, f *forwarding) error {
	if len(in.rows) == 0 {
		return nil
	}
	slices.Sort(in.rows)
	in.batch.Sel = slices.Compact(in.rows)
	in.rows = in.rows[:0]
	if in.edited != nil {
		in.mergeEdits(read, f.tombstones)
	}
	if sink, ok := in.sink.log.(connector.ForwardingSink); ok {
		sink.Forward(f.records)
	}
	return in.sink.Push(&in.batch)
}

// mergeEdits gives the batch the columns of all branches, and fails the rows about which they disagree.
// A tombstone has no value to disagree about.
func (in *forwardingInput) mergeEdits(read *columnar.Batch, tombstones []int32) {
	b, rows := &in.batch, in.batch.Sel
	*b = *read
	if !in.sink.node.HasEventTime {
		b.EventTime = nil
	}
	var conflicts []int32
	b.Schema = in.edited.schema
	b.Cols, conflicts = in.edited.merge(b.Rows)
	b.Sel = slices.DeleteFunc(rows, func(row int32) bool {
		if _, differs := slices.BinarySearch(conflicts, row); !differs {
			return false
		}
		_, isTombstone := slices.BinarySearch(tombstones, row)
		if !isTombstone {
			in.sink.fails.row(in.sink.node, b, row, errTwoValues)
		}
		return !isTombstone
	})
}

// forwardRead is called after a read's rows have passed the chain. It pushes the tombstones, and then writes the collected
// records.
func (c *chain) forwardRead(b *columnar.Batch) error {
	f := &c.forwarding
	if len(f.tombstones) > 0 {
		if err := c.pushTombstones(plan.Port{Node: c.head}, b.Select(f.tombstones)); err != nil {
			return err
		}
	}
	for _, in := range f.sinks {
		if err := in.flush(b, f); err != nil {
			return err
		}
	}
	return nil
}

// pushTombstones passes tombstones to each reader of a port that leads to a sink which forwards.
func (c *chain) pushTombstones(from plan.Port, b *columnar.Batch) error {
	if b.Len() == 0 {
		return nil
	}
	for _, to := range c.ports[from].readers {
		if redriven := c.fails.entering; to.Forwards == nil || redriven != nil && !redriven.Route.Takes(from, to) {
			continue
		}
		if err := c.giveTombstones(to, b); err != nil {
			return err
		}
	}
	return nil
}

// giveTombstones passes tombstones to a sink, or past a stateless operator to its ports.
func (c *chain) giveTombstones(n *dsl.Node, b *columnar.Batch) error {
	for _, in := range c.forwarding.sinks {
		if in.sink.node == n {
			return in.Push(b)
		}
	}
	emit := func(port string, b *columnar.Batch) error { return c.pushTombstones(plan.Port{Node: n, Name: port}, b) }
	node := c.nodes[slices.IndexFunc(c.nodes, func(o *opNode) bool { return o.node == n })]
	if selector, ok := node.op.(operator.TombstoneSelector); ok {
		return selector.SelectTombstones(b, emit)
	}
	for port := range n.Op.Ports {
		if err := emit(port, tombstonesBehind(n, port, b)); err != nil {
			return err
		}
	}
	if n.Op.OnlyPorts {
		return nil
	}
	return emit(plan.MainPort, tombstonesBehind(n, plan.MainPort, b))
}
