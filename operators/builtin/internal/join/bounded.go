package join

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// The bytes of memory that a hashJoin needs for each row, besides its values.
const (
	indexRowBytes = 32              // for a row of the build side
	keyRowBytes   = 32              // in addition, if keys are encoded
	rangeRowBytes = rangeBytes + 24 // in addition, if it may need buildRanges
	idRowBytes    = 64              // for a row of a side whose row IDs are read
)

// boundedJoin runs a regular join whose inputs end, and never retract a row.
//
// The incremental operators, which join endless input, keep their result current. So they encode each row and store it
// under its key. A boundedJoin instead stores its input as blocks of columns, and leaves all work to one hashJoin after
// the last row.
//
//  1. The blocks are ordinary state: an abort rolls them back, and they can be evicted.
//  2. Between epochs, the memory that the hashJoin will take is charged. A task that finds no room for it hands
//     its blocks over to the incremental operator, and all later blocks too.
//  3. A scan depends only on committed state, so one that is repeated gives the same batches.
type boundedJoin struct {
	verb.NoHooks
	*boundedShape
	ctx      *operators.Context
	view     *statestore.View
	blocks   [2]blockList // by input
	reserved int64        // the bytes that are charged to the memory budget
	handOver *handOver    // nil until the budget runs out
	sel      []int32
	all      sequence
}

func (j *boundedJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	j.ctx, j.view = ctx, ctx.State
	for input := range j.blocks {
		if err := j.blocks[input].open(j.view, input, &j.sides[input]); err != nil {
			return err
		}
	}
	if j.blocks[0].First+j.blocks[1].First > 0 {
		j.handOver, err = openHandOver(j.boundedShape, *ctx)
		return err
	}
	return j.reserve(j.scanBytes())
}

func (j *boundedJoin) Process(input int, b *columnar.Batch, _ operators.Output) error {
	side := &j.sides[input]
	rows := b.Sel
	if rows == nil {
		rows = j.all.upTo(b.Rows)
	}
	if !side.kept && slices.ContainsFunc(side.on, func(c int) bool { return b.Cols[c].NullN() > 0 }) {
		j.sel = slices.DeleteFunc(append(j.sel[:0], rows...), func(i int32) bool { return hasNull(b, side.on, i) })
		rows = j.sel
	}
	return j.blocks[input].add(b, rows)
}

// IgnoresKeys tells the engine that Process does not read Batch.Keys.
func (j *boundedJoin) IgnoresKeys() {}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results that anything waits for.
func (j *boundedJoin) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (j *boundedJoin) FlushEpoch(out operators.Output) (err error) {
	if err := cmp.Or(j.blocks[0].flush(), j.blocks[1].flush()); err != nil {
		return err
	}
	if j.handOver == nil {
		// The offsets in a column have 32 bits.
		if need := j.scanBytes(); need <= j.reserved || need < math.MaxInt32 && j.view.HasRoom(need-j.reserved) {
			return j.reserve(need)
		}
		j.ctx.Log().Info("the join does not fit in memory, and continues more slowly; a larger options.state_memory avoids that")
		j.handOver, err = openHandOver(j.boundedShape, *j.ctx)
		if err = cmp.Or(err, j.reserve(0)); err != nil {
			return err
		}
	}
	return j.handOver.step(&j.blocks, out)
}

// ScanTable implements operators.TableScanner, as operators.Plan.Final asks.
func (j *boundedJoin) ScanTable(out operators.Output) error {
	if j.handOver != nil {
		return j.handOver.scan(out)
	}
	if err := newHashJoin(j.boundedShape, j.buildSide(), out).run(&j.blocks); err != nil {
		return err
	}
	return cmp.Or(j.blocks[0].drop(), j.blocks[1].drop(), j.reserve(0))
}

func (j *boundedJoin) Close() error {
	if j.handOver == nil {
		return nil
	}
	return j.handOver.join.Close()
}

// buildSide returns the input that goes into the hash table.
func (j *boundedJoin) buildSide() int {
	if j.buildBytes(0) < j.buildBytes(1) && !j.checksAllPairs() {
		return 0
	}
	return 1
}

// buildBytes returns the memory that an input would take in the hash table.
func (j *boundedJoin) buildBytes(input int) int64 {
	l := &j.blocks[input]
	if j.byInteger() && !j.checksAllPairs() && !j.sides[input].readsID {
		return l.Bytes + l.Rows*indexRowBytes
	}
	return 2*l.Bytes + l.Rows*(indexRowBytes+keyRowBytes)
}

// scanBytes returns the memory that a hashJoin of the rows so far would take.
func (j *boundedJoin) scanBytes() int64 {
	build := j.buildSide()
	bytes := j.buildBytes(build)
	if j.overlaps[1-build] != nil {
		bytes += j.blocks[build].Rows * rangeRowBytes
	}
	for input, side := range j.sides {
		if side.readsID {
			bytes += j.blocks[input].Rows * idRowBytes
		}
	}
	return bytes
}

// reserve sets the amount that the join has charged to the memory budget.
func (j *boundedJoin) reserve(bytes int64) error {
	more := bytes - j.reserved
	j.reserved = bytes
	return j.view.Charge(more)
}
