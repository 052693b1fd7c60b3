package join

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// handedRowBytes estimates the memory that the incremental operator needs for a row in one epoch, besides its values.
const handedRowBytes = 256

// handOver takes over when a boundedJoin does not fit in memory. It feeds the stored blocks to the incremental
// operator, the join for endless input, whose state can spill to disk. If the result is a stream, its pairs are final
// and are emitted at once. If the result is a table, its changes are discarded, and the table is scanned at the end.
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
	nulls       []*columnar.Constant // by column of batchSchema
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
	ctx.Wanted = nil // the operator receives batches with all columns
	return h, h.join.Open(&ctx)
}

// step hands over as many blocks as the epoch has room for, at least one, and then flushes the operator's epoch. It
// returns operators.ErrUnfinished if any work is left.
func (h *handOver) step(blocks *[2]blockList, out operators.Output) error {
	out = handedOutput{out, h, h.isTable}
	bytes, left := 0, false
	for _, input := range [...]int{1, 0} { // right first: a left row that finds its match at once has no result to retract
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

// complete returns a block as a batch with all columns and with keys, as the exchange would deliver it. A column that
// was not stored is null. If it is part of a table's key, it holds row numbers instead.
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

// scan emits the result if it is a table. The pairs of a stream have already been emitted by step.
func (h *handOver) scan(out operators.Output) error {
	if !h.isTable {
		return nil
	}
	return h.join.(operators.TableScanner).ScanTable(handedOutput{out, h, false})
}

// handedOutput is the output of the incremental operator. It hides the made-up values in key columns and row IDs that
// were not stored, since a row that fails is shown with all its values.
type handedOutput struct {
	operators.Output
	*handOver
	discards bool // results are discarded; failed rows are still reported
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
