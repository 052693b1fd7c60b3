package aggregate

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// This file implements local pre-aggregation: a task aggregates its rows before the exchange, and sends one partial
// result per group and window.

// combining returns the plan for pre-aggregation, or nil if a call needs the rows themselves. newFiller returns an
// instance of the operator that only accumulates, and the tables that hold its groups once it is open.
func (c *computation) combining(by []columnar.Column, newFiller func() (operators.Operator, *windowTables)) *operators.Combining {
	// Only an aggregate with a shared set sends elements to other workers. Whether partials travel is hashed into the
	// pipeline's stored shape. So a change here needs a migration, or the rows that a killed run has left between its
	// shards could no longer be drained.
	travels := c.elements == 0 || c.sharedSets > 0
	// On one worker, a user-defined function has always received a file's rows in order, which decides how floats
	// round.
	custom := slices.ContainsFunc(c.calls, func(k call) bool { return k.plan.Custom })
	scope := operators.AnyWorkers
	switch {
	case slices.ContainsFunc(c.calls, c.needsRows), custom && !travels:
		return nil
	case custom:
		scope = operators.SeveralWorkers
	case !travels:
		scope = operators.OneWorker
	}
	partials := &columnar.Schema{Columns: append(slices.Clone(by), columnar.Column{Name: "partial", Type: columnar.Type{Kind: columnar.Bytes}})}
	return &operators.Combining{
		Partials: partials,
		Version:  partialsVersion,
		Scope:    scope,
		New: func(scratch *statestore.View) (operators.Combiner, error) {
			m := &combiner{compute: c, cols: verb.NewBuffers(partials.Columns), batch: columnar.Batch{Schema: partials}}
			m.filler, m.groups = newFiller()
			return m, m.filler.Open(&operators.Context{State: scratch})
		},
	}
}

// needsRows reports whether a call cannot merge partials. Among the calls with elements, only a count_distinct over a
// stream can merge them.
func (c *computation) needsRows(k call) bool {
	return k.plan.KeepsValues || k.plan.InOrder || k.plan.Elements && (k.distinctArg == "" || c.multisets)
}

// combiner runs the operator's own Process on scratch state, so rows are accumulated by the same code on
// both sides of the exchange. Each group of that state becomes a partial; see combine_partials.go.
type combiner struct {
	filler   operators.Operator
	groups   *windowTables
	compute  *computation
	elements elementWriter
	failed   failedRows

	batch  columnar.Batch
	cols   []*columnar.Buffer
	labels []int64
	slots  []statestore.Slot
	buffer []byte
}

// Add implements operators.Combiner. It returns the rows that fail, so that the operator gets and reports them.
func (m *combiner) Add(b *columnar.Batch) ([]int32, error) {
	m.failed.rows = m.failed.rows[:0]
	err := m.filler.Process(0, b, &m.failed)
	slices.Sort(m.failed.rows)
	return m.failed.rows, err
}

// Flush implements operators.Combiner.
func (m *combiner) Flush(emit func(*columnar.Batch) error) error {
	m.labels = m.groups.rows.Namespaces(m.labels[:0])
	for _, label := range m.labels {
		t := m.groups.rows.At(label)
		m.elements.encode(m.compute, m.groups, label)
		m.slots = t.Slots(m.slots[:0])
		for _, s := range m.slots {
			if err := m.queue(label, t, s); err != nil {
				return err
			}
			if m.full() {
				if err := m.send(emit); err != nil {
					return err
				}
			}
		}
		m.groups.drop(label)
	}
	return m.send(emit)
}

// queue appends the partial of one group to the batch.
func (m *combiner) queue(label int64, t *statestore.Table, s statestore.Slot) error {
	keys := len(m.cols) - 1
	m.buffer = t.Key(m.buffer[:0], s)
	if err := columnar.DecodeKey(m.buffer, m.cols[:keys]); err != nil {
		return fmt.Errorf("aggregate: the key %x: %w", m.buffer, err)
	}
	m.buffer = m.elements.append(appendPartial(m.buffer[:0], m.compute.layout, t, s), s)
	m.cols[keys].AppendBytes(m.buffer)
	m.batch.EventTime = append(m.batch.EventTime, label)
	return nil
}

func (m *combiner) full() bool {
	return len(m.batch.EventTime) == verb.ResultBatch || len(m.cols[len(m.cols)-1].Data) >= verb.ResultBytes
}

// send emits the queued partials, if there are any.
func (m *combiner) send(emit func(*columnar.Batch) error) error {
	b := &m.batch
	if b.Rows = len(b.EventTime); b.Rows == 0 {
		return nil
	}
	b.Cols = b.Cols[:0]
	for _, c := range m.cols {
		b.Cols = append(b.Cols, c.Array())
	}
	err := emit(b)
	for _, c := range m.cols {
		c.Reset(c.Type)
	}
	b.EventTime = b.EventTime[:0]
	return err
}

// failedRows is an output that only collects the indexes of failed rows. It serves code that emits nothing.
type failedRows struct {
	operators.Output
	rows []int32
}

func (f *failedRows) RowError(_ *columnar.Batch, row int32, _ error) { f.rows = append(f.rows, row) }
