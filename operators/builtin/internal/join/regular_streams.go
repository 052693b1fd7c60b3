package join

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// planAppending plans a regular inner join of two streams.
func planAppending(in operators.PlanInput, on [2]verb.Key) (*operators.Plan, error) {
	shape, where, err := planShape(in, on, [2]bool{})
	if err != nil {
		return nil, err
	}
	return where.describe(&operators.Plan{
		Output: shape.schema, Through: shape.through(in.Inputs),
		Class: operators.Exact, SetClass: true, Key: [][]string{on[0].Names, on[1].Names},
		StateVersion: regularVersion,
		StateLayout:  statelayout.Layout{Kind: statelayout.StreamsJoin, Inputs: wholeRows(in, on)},
		Keeps:        "every row of both streams, forever",
		KeepsTraces:  true,
		New: func() (operators.Operator, error) {
			j := newAppendingJoin(in.Inputs, on, shape, where)
			j.lister = &lister{in: in, keys: on, dropsNulls: [2]bool{true, true}}
			return j, nil
		},
	}), nil
}

// appendingJoin runs a regular inner join of two streams. A row is paired with the stored rows of the other side, and
// then stored itself, so each pair is emitted once. No row is ever replaced, so no row needs a key.
//
// Once the epoch has produced too many results (see burst), further rows wait in a backlog. The watermark does not
// advance until the backlog is empty.
type appendingJoin struct {
	verb.NoHooks
	*lister
	sides [2]appendedSide
	burst burst

	pairs table.Changes
	out   pairStream
	rows  table.Encoded
	sel   []int32
}

// appendedSide is one input of an appendingJoin.
type appendedSide struct {
	schema  *columnar.Schema
	on      []int
	columns []int              // the columns that are stored: all that the output takes from this side
	into    []*columnar.Buffer // parallel to columns: their buffers in the output
	lists   rowLists
	backlog *rowbuffer.Queue
}

func newAppendingJoin(inputs []*columnar.Schema, on [2]verb.Key, shape *pairShape, where *condition) *appendingJoin {
	j := &appendingJoin{pairs: table.NewChanges(shape.schema)}
	for i := range j.sides {
		s := &j.sides[i]
		s.schema, s.on = inputs[i], on[i].Indexes
		for c, from := range shape.from {
			if from[i] >= 0 && (i == 0 || from[0] < 0) {
				s.columns, s.into = append(s.columns, from[i]), append(s.into, j.pairs.Cols[c])
			}
		}
	}
	if where != nil {
		j.out.where = new(where.checker())
	}
	return j
}

func (j *appendingJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	for i := range j.sides {
		s := &j.sides[i]
		if err := s.lists.open(ctx.State, uint8(i)); err != nil {
			return err
		}
		if s.backlog, err = rowbuffer.OpenQueue(ctx.State, backlogSpace+uint8(i), s.schema, s.on, false); err != nil {
			return err
		}
	}
	j.burst.view = ctx.State
	return nil
}

func (j *appendingJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	n, err := j.add(input, b, out)
	if err != nil || n == b.Len() {
		return err
	}
	return j.sides[input].backlog.Add(rowsFrom(b, n))
}

// add pairs and stores rows of b until the burst is full, and returns how many rows it has handled.
func (j *appendingJoin) add(input int, b *columnar.Batch, out operators.Output) (n int, err error) {
	if j.burst.full() {
		return 0, nil
	}
	own := &j.sides[input]
	j.sel, j.out.Output = slices.AppendSeq(j.sel[:0], b.Selected()), out
	j.rows.Of(b, own.columns)
	partners, err := j.sides[1-input].lists.find(b.Keys, j.sel)
	for full := false; n < len(j.sel) && !full && err == nil; n++ {
		i, before := j.sel[n], j.burst.bytes
		if partners[n] != 0 {
			j.pairs.Trace = b.Traces.At(i)
			err = j.pair(input, j.rows.Key(i), partners[n])
			full = j.burst.bytes > before && j.burst.full()
		}
	}
	if err != nil {
		return 0, err
	}
	matchable := slices.DeleteFunc(j.sel[:n], func(i int32) bool { return hasNull(b, own.on, i) })
	if err := own.lists.add(b.Keys, &j.rows.Keys, matchable); err != nil {
		return 0, err
	}
	return n, j.pairs.Flush(&j.out)
}

// pair emits a row with each row in a list of the other side.
func (j *appendingJoin) pair(input int, row []byte, partners statestore.Slot) error {
	own := &j.sides[input]
	other := &j.sides[1-input]
	met := false
	return other.lists.each(partners, func(partner []byte) error {
		if met {
			j.burst.add(len(row) + len(partner))
		}
		met = true
		if err := j.pairs.Reserve(1, &j.out); err != nil {
			return err
		}
		j.pairs.Begin(false)
		j.pairs.Bytes += len(row) + len(partner)
		if err := columnar.DecodeKey(row, own.into); err != nil {
			return err
		}
		return columnar.DecodeKey(partner, other.into)
	})
}

func (j *appendingJoin) Watermark(_ int64, out operators.Output) error { return j.drainBacklog(out) }

// drainBacklog joins the rows in the backlogs. It returns operators.ErrUnfinished if the burst fills first.
func (j *appendingJoin) drainBacklog(out operators.Output) error {
	for input := range j.sides {
		if err := j.sides[input].backlog.DrainWhile(func(b *columnar.Batch) (int, error) { return j.add(input, b, out) }); err != nil {
			return err
		}
	}
	return nil
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (j *appendingJoin) EmitsAtBarrier() bool { return j.burst.full() }

// FlushEpoch implements operators.EpochFlusher.
func (j *appendingJoin) FlushEpoch(out operators.Output) error {
	left := j.drainBacklog(out)
	if left != nil && !errors.Is(left, operators.ErrUnfinished) {
		return left
	}
	j.burst.bytes = 0
	return cmp.Or(j.sides[0].backlog.Flush(), j.sides[1].backlog.Flush(), left)
}

// pairStream is an Output that receives pairs as inserts into a table, and emits the pairs that satisfy `where` as a
// stream.
type pairStream struct {
	operators.Output
	where *checker // nil without a condition
}

func (s *pairStream) Emit(inserts *columnar.Batch) error {
	b := *inserts
	b.Back = nil
	if s.where == nil {
		return s.Output.Emit(&b)
	}
	passed, err := s.where.pass(&b, s.Output)
	if err != nil || len(passed) == 0 {
		return err
	}
	return s.Output.Emit(b.Select(passed))
}
