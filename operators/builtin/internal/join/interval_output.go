package join

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// pairOutput collects an interval join's matches as row indexes into one pane per side, and owns the output batch.
type pairOutput struct {
	shape   *pairShape
	pruners [2]*verb.Pruner // by input
	rows    [2][]int32      // by input
	cols    []*columnar.Buffer
	nulls   []*columnar.Constant // for unread columns and the missing side
	batch   columnar.Batch
	times   []int64
	traces  columnar.Traces
}

func newPairOutput(shape *pairShape, pruners [2]*verb.Pruner) pairOutput {
	p := pairOutput{shape: shape, pruners: pruners, batch: columnar.Batch{Schema: shape.schema, Cols: make([]arrow.Array, len(shape.from))}}
	for _, c := range shape.schema.Columns {
		p.cols = append(p.cols, columnar.NewBuffer(c.Type, 0))
		p.nulls = append(p.nulls, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull))
	}
	return p
}

// from returns the input that supplies an output column, and the column's index in that input's pane. It considers only
// the inputs that have a pane. at is -1 if no pane has the column.
func (p *pairOutput) from(column int, panes *[2]*rowbuffer.Pane) (input, at int) {
	for input, at := range p.shape.from[column] {
		if panes[input] != nil && at >= 0 {
			return input, p.pruners[input].At[at]
		}
	}
	return 0, -1
}

func (p *pairOutput) len() int { return len(p.rows[0]) }

// add records a pair: row belongs to the given input, and partner to the other input.
func (p *pairOutput) add(input int, row, partner int32) {
	p.rows[input], p.rows[1-input] = append(p.rows[input], row), append(p.rows[1-input], partner)
}

// emit sends pairs of rows of two panes, in pieces: one row may have any number of matches.
func (p *pairOutput) emit(panes [2]*rowbuffer.Pane, rows [2][]int32, out operators.Output) error {
	for from, to := 0, 0; from < len(rows[0]); from = to {
		to = pieceEnd(panes, rows, from)
		p.choose(panes, rows, from, to)
		if err := p.send(panes, out); err != nil {
			return err
		}
	}
	return nil
}

// pieceEnd returns where the batch of pairs that begins at from ends.
func pieceEnd(panes [2]*rowbuffer.Pane, rows [2][]int32, from int) int {
	to := min(from+verb.ResultBatch, len(rows[0]))
	for to-from > 1 && paneBytes(panes[0], rows[0][from:to])+paneBytes(panes[1], rows[1][from:to]) > verb.ResultBytes {
		to = from + (to-from)/2
	}
	return to
}

// choose selects rows[from:to] as the pairs of the next batch, and computes their event times and trace contexts.
func (p *pairOutput) choose(panes [2]*rowbuffer.Pane, rows [2][]int32, from, to int) {
	p.rows, p.times = [2][]int32{rows[0][from:to], rows[1][from:to]}, p.times[:0]
	for i, l := range p.rows[0] {
		p.times = append(p.times, max(panes[0].Times[l], panes[1].Times[p.rows[1][i]]))
	}
	p.batch.Traces = p.pickTraces(panes[0], panes[1])
}

// paneBytes returns the size of a copy of some rows.
func paneBytes(p *rowbuffer.Pane, rows []int32) (size int) {
	for _, c := range p.Cols {
		size += c.BytesOf(rows)
	}
	return size
}

// pickTraces gives each pair the trace context of its later traced row; the left one wins a tie.
func (p *pairOutput) pickTraces(left, right *rowbuffer.Pane) *columnar.Traces {
	if left.Traces.OrNil() == nil && right.Traces.OrNil() == nil {
		return nil
	}
	p.traces.Reset()
	for i, l := range p.rows[0] {
		r := p.rows[1][i]
		context := left.Traces.At(l)
		if other := right.Traces.At(r); context == nil || other != nil && right.Times[r] > left.Times[l] {
			context = other
		}
		p.traces.Add(i, context)
	}
	return p.traces.OrNil()
}

// emitAlone sends rows of one side without a partner.
func (p *pairOutput) emitAlone(input int, own *rowbuffer.Pane, rows []int32, out operators.Output) error {
	p.times = p.times[:0]
	for _, i := range rows {
		p.times = append(p.times, own.Times[i])
	}
	var panes [2]*rowbuffer.Pane
	panes[input], p.rows[input] = own, append(p.rows[input], rows...)
	p.batch.Traces = p.traces.Gather(&own.Traces, rows)
	err := p.send(panes, out)
	p.rows[input] = p.rows[input][:0]
	return err
}

// fill fills the needed columns of the batch; nil means all. The other columns are null, and so are the columns of a
// side without a pane.
func (p *pairOutput) fill(panes [2]*rowbuffer.Pane, needed []bool) {
	for i, c := range p.cols {
		input, at := p.from(i, &panes)
		if at < 0 || needed != nil && !needed[i] {
			p.batch.Cols[i] = p.nulls[i].Array(len(p.times))
			continue
		}
		c.Reset(c.Type)
		c.Take(panes[input].Cols[at], p.rows[input])
		p.batch.Cols[i] = c.Array()
	}
	p.batch.Rows, p.batch.EventTime = len(p.times), p.times
}

// send fills and emits the batch.
func (p *pairOutput) send(panes [2]*rowbuffer.Pane, out operators.Output) error {
	p.fill(panes, nil)
	return verb.EmitWhole(&p.batch, func(column int) bool {
		input, at := p.from(column, &panes)
		return at >= 0 && p.pruners[input].Lacking(p.shape.from[column][input], p.batch.Cols[column])
	}, out)
}
