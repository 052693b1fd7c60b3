package join

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// handedRowBytes is about what the incremental operator takes for a row in one epoch, besides its values.
const handedRowBytes = 256

// handOver feeds the blocks of a boundedJoin to the incremental operator, which needs no input to fit in memory.
// The pairs of a stream are final, and pass at once. The changes of a table are discarded, and it is scanned in the end.
type handOver struct {
	join    operators.Operator
	shape   *boundedShape
	isTable bool
	view    *statestore.View
	inputs  [2]handedInput
	nulls   []*columnar.Constant // by column of the output
	encoder columnar.KeyEncoder
	keys    columnar.Keys
	numbers []int64
}

// handedInput holds a block on its way to the incremental operator.
type handedInput struct {
	*columnRows
	batchSchema *columnar.Schema
	nulls       []*columnar.Constant // by column of that
}

func openHandOver(s *boundedShape, ctx operators.Context) (_ *handOver, err error) {
	h := &handOver{shape: s, isTable: s.incremental.Table != nil, view: ctx.State, nulls: nullColumns(s.pairs.schema)}
	for input := range h.inputs {
		in := &h.inputs[input]
		in.columnRows = newColumnRows(&s.sides[input], 0)
		if in.batchSchema, err = columnar.NewSchema(in.arriving()...); err != nil {
			return nil, err
		}
		in.nulls = nullColumns(in.batchSchema)
	}
	if h.join, err = s.incremental.New(); err != nil {
		return nil, err
	}
	ctx.Wanted = nil // its batches have all columns
	return h, h.join.Open(&ctx)
}

// step hands over an epoch's share of the blocks, at least one, and ends the operator's epoch. It returns
// operators.ErrUnfinished if any work is left.
func (h *handOver) step(blocks *[2]blockList, out operators.Output) error {
	out = handedOutput{out, h, h.isTable}
	bytes, left := 0, false
	for _, input := range [...]int{1, 0} { // a left row that finds its match at once has no result to replace
		l, in := &blocks[input], &h.inputs[input]
		for l.First < l.End && !h.view.OutputFull(bytes) {
			in.reset()
			if err := l.removeFirst(in.columnRows); err != nil {
				return err
			}
			if err := h.join.Process(input, h.complete(in, l.First), out); err != nil {
				return err
			}
			bytes += in.bytes() + in.rows*handedRowBytes
		}
		left = left || l.First < l.End
	}
	return cmp.Or(h.join.(operators.EpochFlusher).FlushEpoch(out), unfinished(left))
}

// complete returns a block as the exchange would deliver it. The columns that nothing reads are null or, in a table's
// key, number the rows.
func (h *handOver) complete(in *handedInput, block int64) *columnar.Batch {
	h.numbers = h.numbers[:0]
	for row := range int64(in.rows) {
		h.numbers = append(h.numbers, block*verb.ResultBatch+row)
	}
	b := in.batch()
	b.Schema, b.Cols = in.batchSchema, b.Cols[:len(in.nulls)]
	for c, column := range b.Schema.Columns {
		switch {
		case b.Cols[c] != nil:
		case slices.Contains(in.key, c):
			b.Cols[c] = columnar.Integers(column.Type, h.numbers)
		default:
			b.Cols[c] = in.nulls[c].Array(b.Rows)
		}
	}
	h.encoder.Encode(b, in.on, h.view.StatePartitions(), &h.keys)
	b.Keys = &h.keys
	return b
}

// scan emits the results that step has not.
func (h *handOver) scan(out operators.Output) error {
	if !h.isTable {
		return nil
	}
	return h.join.(operators.TableScanner).ScanTable(handedOutput{out, h, false})
}

// handedOutput is the output of the incremental operator. It hides the keys and row IDs that stand in for unread
// ones, since a row that fails is shown with all its values.
type handedOutput struct {
	operators.Output
	*handOver
	discards bool // results, but no failures
}

func (o handedOutput) Emit(b *columnar.Batch) error {
	if o.discards {
		return nil
	}
	c := *b
	c.Cols = slices.Clone(b.Cols)
	for column, wanted := range o.shape.wanted {
		if !wanted {
			c.Cols[column] = o.nulls[column].Array(b.Rows)
		}
	}
	return o.Output.Emit(&c)
}

// RowError reports a pair for which the condition has failed.
func (o handedOutput) RowError(b *columnar.Batch, row int32, cause error) {
	c := *b
	c.Cols = slices.Clone(b.Cols)
	for column, from := range o.shape.where.pairs.from {
		input := slices.IndexFunc(from[:], func(at int) bool { return at >= 0 })
		if o.inputs[input].cols[from[input]] == nil {
			c.Cols[column] = nil
		}
	}
	o.Output.RowError(&c, row, cause)
}
