package join

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
)

// joinSide is one input of a join.
type joinSide struct {
	schema *columnar.Schema
	on     verb.Key
	reach  held.Reach // where its rows find matches
	outer  bool       // its unmatched rows are emitted too
	pruner *verb.Pruner
	rows   *held.Index
}

// retention returns how far the watermark must pass a row of an input before it can be evicted.
func retention(sides [2]joinSide, input int) int64 {
	far := sides[input].reach.Ahead
	if other := sides[1-input]; other.outer {
		far += other.reach.Ahead
	}
	return far
}

// join runs an interval join. Its sides use state spaces 0 and 1.
//
// Whether an outer row has matched is not stored but recomputed, after a restart or
// when it has spilled. The other side's rows are therefore retained as long as any row that they
// may have matched.
type join struct {
	verb.NoHooks
	sides    [2]joinSide
	lateness int64
	shape    *pairShape
	out      pairs

	candidates, partners []int32
}

// panesWithin is the number of panes per join interval. More panes mean more probes per
// row; fewer retain rows longer.
const panesWithin = 4

func (j *join) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	length := max(1, (j.sides[0].reach.Back+j.sides[0].reach.Ahead)/panesWithin)
	for i := range j.sides {
		s := &j.sides[i]
		if s.pruner, err = verb.NewPruner(s.schema, ctx.WantedOf(i), s.on.Names); err != nil {
			return err
		}
		if s.rows, err = held.OpenIndex(ctx.State, uint8(i), s.pruner.Held, s.pruner.Columns(s.on.Indexes), length, s.outer); err != nil {
			return err
		}
	}
	j.out = newPairs(j.shape, [2]*verb.Pruner{j.sides[0].pruner, j.sides[1].pruner})
	if !j.sides[0].outer && !j.sides[1].outer {
		return nil
	}
	for _, p := range j.sides[0].rows.Panes() {
		if err := j.match(0, p, 0, nil); err != nil {
			return err
		}
	}
	return nil
}

func (j *join) Process(input int, b *columnar.Batch, out operators.Output) error {
	return j.sides[input].rows.Add(j.sides[input].pruner.Prune(b), func(p *held.Pane, from int) error {
		if err := j.match(input, p, from, out); err != nil {
			return err
		}
		return j.matchSpilled(input, p, from, out)
	})
}

// match finds the matches of a pane's rows, starting at from, among the rows in memory. If out is nil
// it only marks them as matched.
func (j *join) match(input int, p *held.Pane, from int, out operators.Output) error {
	r := j.sides[input].reach
	for _, q := range j.sides[1-input].rows.Near(slices.Min(p.Times[from:])-r.Back, slices.Max(p.Times[from:])+r.Ahead) {
		j.candidates = q.Candidates(j.candidates, p, from, r)
		for _, row := range j.candidates {
			t := p.Times[row]
			j.partners = q.Find(j.partners[:0], p, row, t-r.Back, t+r.Ahead)
			for _, partner := range j.partners {
				if p.Settled != nil {
					p.Settled[row] = true
				}
				if q.Settled != nil {
					q.Settled[partner] = true
				}
				if out != nil {
					j.out.add(input, row, partner)
				}
			}
			if j.out.len() >= verb.ResultBatch {
				if err := j.out.emit(input, p, q, out); err != nil {
					return err
				}
			}
		}
		if err := j.out.emit(input, p, q, out); err != nil {
			return err
		}
	}
	return nil
}

// matchSpilled is like match for the other rows.
func (j *join) matchSpilled(input int, p *held.Pane, from int, out operators.Output) error {
	return j.sides[1-input].rows.FindSpilled(p, from, j.sides[input].reach, func(q *held.Pane, owners []int32) error {
		for partner, row := range owners {
			if p.Settled != nil {
				p.Settled[row] = true
			}
			j.out.add(input, row, int32(partner))
		}
		return j.out.emit(input, p, q, out)
	})
}

func (j *join) Watermark(t int64, out operators.Output) error {
	for i := range j.sides {
		s := &j.sides[i]
		if s.outer {
			err := s.rows.Unmatched(verb.Cutoff(t, j.lateness+s.reach.Ahead), j.sides[1-i].rows, s.reach, func(p *held.Pane, rows []int32) error {
				return j.out.emitUnmatched(i, p, rows, out)
			})
			if err != nil {
				return err
			}
		}
	}
	// Keep rows at the end of input, which may grow before the next run. Outer joins cannot: a
	// row emitted as unmatched must not match later.
	if t == columnar.MaxTime && !j.sides[0].outer && !j.sides[1].outer {
		return nil
	}
	for i := range j.sides {
		j.sides[i].rows.Evict(verb.Cutoff(t, j.lateness+retention(j.sides, i)))
	}
	return nil
}

// FlushEpoch implements operators.EpochFlusher.
func (j *join) FlushEpoch(operators.Output) error {
	return errors.Join(j.sides[0].rows.Flush(), j.sides[1].rows.Flush())
}

// pairs collects a join's matches as row indexes into one pane per side, and owns the output batch.
type pairs struct {
	shape   *pairShape
	pruners [2]*verb.Pruner // by input
	rows    [2][]int32      // by input
	cols    []*columnar.Buffer
	nulls   []*columnar.Constant // for unread columns and the missing side
	batch   columnar.Batch
	times   []int64
	traces  columnar.Traces
}

func newPairs(shape *pairShape, pruners [2]*verb.Pruner) pairs {
	p := pairs{shape: shape, pruners: pruners, batch: columnar.Batch{Schema: shape.schema, Cols: make([]arrow.Array, len(shape.from))}}
	for _, c := range shape.schema.Columns {
		p.cols = append(p.cols, columnar.NewBuffer(c.Type, 0))
		p.nulls = append(p.nulls, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull))
	}
	return p
}

// from returns the input that supplies a column, among those with a pane, and its index there, or -1.
func (p *pairs) from(column int, panes *[2]*held.Pane) (input, at int) {
	for input, at := range p.shape.from[column] {
		if panes[input] != nil && at >= 0 {
			return input, p.pruners[input].At[at]
		}
	}
	return 0, -1
}

func (p *pairs) len() int { return len(p.rows[0]) }

// add records a pair: a row of the given input, and one of the other.
func (p *pairs) add(input int, row, partner int32) {
	p.rows[input], p.rows[1-input] = append(p.rows[input], row), append(p.rows[1-input], partner)
}

// emit sends the pairs of rows of two panes; own belongs to the given input.
func (p *pairs) emit(input int, own, other *held.Pane, out operators.Output) error {
	if p.len() == 0 {
		return nil
	}
	panes := [2]*held.Pane{own, other}
	if input == 1 {
		panes = [2]*held.Pane{other, own}
	}
	all := p.rows
	for from, to := 0, 0; from < len(all[0]); from = to { // one row may have any number of matches
		to = min(from+verb.ResultBatch, len(all[0]))
		for to-from > 1 && paneBytes(panes[0], all[0][from:to])+paneBytes(panes[1], all[1][from:to]) > verb.ResultBytes {
			to = from + (to-from)/2
		}
		p.rows = [2][]int32{all[0][from:to], all[1][from:to]}
		p.times = p.times[:0]
		for i, l := range p.rows[0] {
			p.times = append(p.times, max(panes[0].Times[l], panes[1].Times[p.rows[1][i]]))
		}
		p.batch.Traces = p.pickTraces(panes[0], panes[1])
		if err := p.send(panes, out); err != nil {
			return err
		}
	}
	p.rows = [2][]int32{all[0][:0], all[1][:0]}
	return nil
}

// paneBytes returns the size of a copy of some rows.
func paneBytes(p *held.Pane, rows []int32) (size int) {
	for _, c := range p.Cols {
		size += c.BytesOf(rows)
	}
	return size
}

// pickTraces gives each pair the trace context of its later traced row; the left one wins a tie.
func (p *pairs) pickTraces(left, right *held.Pane) *columnar.Traces {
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

// emitUnmatched sends rows of one side that have no match.
func (p *pairs) emitUnmatched(input int, own *held.Pane, rows []int32, out operators.Output) error {
	p.times = p.times[:0]
	for _, i := range rows {
		p.times = append(p.times, own.Times[i])
	}
	var panes [2]*held.Pane
	panes[input], p.rows[input] = own, append(p.rows[input], rows...)
	p.batch.Traces = p.traces.Gather(&own.Traces, rows)
	err := p.send(panes, out)
	p.rows[input] = p.rows[input][:0]
	return err
}

// send fills and emits the batch. The columns of a side without a pane are null.
func (p *pairs) send(panes [2]*held.Pane, out operators.Output) error {
	for i, c := range p.cols {
		input, at := p.from(i, &panes)
		if at < 0 {
			p.batch.Cols[i] = p.nulls[i].Array(len(p.times))
			continue
		}
		c.Reset(c.Type)
		c.Take(panes[input].Cols[at], p.rows[input])
		p.batch.Cols[i] = c.Array()
	}
	p.batch.Rows, p.batch.EventTime = len(p.times), p.times
	return verb.EmitWhole(&p.batch, func(column int) bool {
		input, at := p.from(column, &panes)
		return at >= 0 && p.pruners[input].Lacking(p.shape.from[column][input], p.batch.Cols[column])
	}, out)
}
