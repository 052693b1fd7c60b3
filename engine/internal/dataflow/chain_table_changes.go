package dataflow

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// derivedChanges feeds an input of a join with a source table's changes, after stateless
// operators have run on them.
//
// A change that those operators filter out, route elsewhere or fail on still replaces the key's previous row, so it must reach
// the join as a delete. The operators leave rows in place (see operators.Plan.InPlace), which shows which rows are missing. The
// deletes are merged back in order, because the last row of a snapshot wins.
type derivedChanges struct {
	to      consumer
	schema  *columnar.Schema
	columns []int // by column: the source's column that it copies, or -1
	nulls   []*columnar.Constant

	read    *columnar.Batch // the source's batch that is passing through the chain
	pending []int32         // the rows of read that were not sent yet
	rows    []int32         // backs pending
	back    []bool
	cols    []arrow.Array
	cells   columnar.Cells // the read's Unchanged, in the columns of schema
}

func newDerivedChanges(n *dsl.Node, input int, to consumer) *derivedChanges {
	d := &derivedChanges{to: to, schema: n.Inputs[input][0].Schema()}
	for _, c := range d.schema.Columns {
		d.columns = append(d.columns, n.ChangeSource(input).Schema.Index(n.SourceColumn(input, c.Name)))
		d.nulls = append(d.nulls, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull))
	}
	return d
}

// begin prepares for a batch of the source. Each row counts as a delete until Push sees it.
func (d *derivedChanges) begin(read *columnar.Batch) {
	d.rows = slices.AppendSeq(d.rows[:0], read.Selected())
	d.read, d.pending = read, d.rows
	d.back = slices.Grow(d.back[:0], read.Rows)[:read.Rows]
	for i := range d.back {
		d.back[i] = true
	}
	d.cells = copiedCells(d.cells[:0], read.Unchanged, d.columns)
}

// Push sends the rows of b, and deletes for the missing rows before them.
func (d *derivedChanges) Push(b *columnar.Batch) error {
	last := int32(-1)
	for last = range b.Selected() {
		d.back[last] = d.read.Back != nil && d.read.Back[last]
	}
	n, _ := slices.BinarySearch(d.pending, last+1)
	return d.send(b.Cols, n)
}

// end sends deletes for the remaining rows of the source's batch.
func (d *derivedChanges) end() error {
	if len(d.pending) == 0 {
		return nil
	}
	d.cols = d.cols[:0]
	for i, from := range d.columns {
		if from >= 0 {
			d.cols = append(d.cols, d.read.Cols[from])
		} else {
			d.cols = append(d.cols, d.nulls[i].Array(d.read.Rows))
		}
	}
	return d.send(d.cols, len(d.pending))
}

// send passes on the next n pending rows.
func (d *derivedChanges) send(cols []arrow.Array, n int) error {
	b := d.read.Select(d.pending[:n])
	b.Schema = d.schema
	b.Cols = cols
	b.Back = d.back
	b.Unchanged = d.cells
	d.pending = d.pending[n:]
	return d.to.Push(b)
}

// copiedCells translates cells from the source's columns to the columns that copy them, and appends the result to into. from
// holds the source's column for each derived column, or -1.
func copiedCells(into, cells columnar.Cells, from []int) columnar.Cells {
	for len(cells) > 0 {
		row := cells.Of(cells[0].Row)
		for column, original := range from {
			if slices.Contains(row, columnar.Cell{Row: row[0].Row, Column: int32(original)}) {
				into = append(into, columnar.Cell{Row: row[0].Row, Column: int32(column)})
			}
		}
		cells = cells[len(row):]
	}
	return into
}

// changeVerb is the input of a stateless operator that runs on a table's changes. It fails each update that leaves out a value
// which the operator reads (see columnar.Batch.Unchanged), since only the join has the previous row with that value.
type changeVerb struct {
	to    consumer
	out   *nodeOutput
	reads []string // by column of the source: the name under which the operator reads it, or ""
	sel   []int32
}

// newChangeVerb wraps the consumer `to` if n runs on the changes of source, and otherwise returns it unwrapped.
func newChangeVerb(n *opNode, source *dsl.Node, to consumer) consumer {
	if source.Kind != dsl.Source || n.node.Table == nil {
		return to
	}
	v := &changeVerb{to: to, out: n.out, reads: make([]string, len(source.Schema.Columns))}
	names := n.node.Inputs[0][0].Schema().Names()
	if columns := n.node.Op.Columns; len(columns) > 0 && columns[0] != nil {
		names = columns[0]
	}
	for _, name := range names {
		if c := source.Schema.Index(n.node.SourceColumn(0, name)); c >= 0 {
			v.reads[c] = name
		}
	}
	return v
}

// Push relies on the operators before it to leave Unchanged in the source's columns.
func (v *changeVerb) Push(b *columnar.Batch) error {
	if len(b.Unchanged) == 0 {
		return v.to.Push(b)
	}
	v.sel = v.sel[:0]
	for i := range b.Selected() {
		cells := b.Unchanged.Of(i)
		if at := slices.IndexFunc(cells, func(c columnar.Cell) bool { return v.reads[c.Column] != "" }); at >= 0 {
			v.out.RowError(b, i, fmt.Errorf("field %s: the database did not send the value, which is large and has not changed; "+
				"set REPLICA IDENTITY FULL for the table in PostgreSQL, or move this operator downstream of the join", v.reads[cells[at].Column]))
		} else {
			v.sel = append(v.sel, i)
		}
	}
	if len(v.sel) == 0 {
		return nil
	}
	return v.to.Push(b.Select(v.sel))
}

// pushRead sends a batch that the source has read through its chain.
func (c *chain) pushRead(source *dsl.Node, b *columnar.Batch) error {
	for _, d := range c.derived {
		d.begin(b)
	}
	if err := c.push(source, plan.MainPort, b); err != nil {
		return err
	}
	for _, d := range c.derived {
		if err := d.end(); err != nil {
			return err
		}
	}
	return c.forwardRead(b)
}
