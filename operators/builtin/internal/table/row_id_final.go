package table

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// rowIDAssigner replaces rowIDTable under operators.Plan.Final. No row is then retracted or read again, so it emits
// each row at once, and stores only the IDs that are taken.
type rowIDAssigner struct {
	verb.NoHooks
	taken      *statestore.Tables // ID -> 1 + the last ID that a row with this hash has got
	partitions int32

	rows  []int32
	slots []statestore.Slot
	ids   []int64
	cols  []arrow.Array
	one   statekey.Builder
	key   []byte
}

func (n *rowIDAssigner) Open(ctx *operators.Context) (err error) {
	n.partitions = ctx.State.StatePartitions()
	n.taken, err = ctx.State.Paged(0, statestore.Layout{Words: 1})
	return err
}

func (n *rowIDAssigner) Process(_ int, b *columnar.Batch, out operators.Output) (err error) {
	taken, last := n.taken.At(0), len(b.Cols)-1
	n.rows = slices.AppendSeq(n.rows[:0], b.Selected())
	n.slots = slices.Grow(n.slots[:0], len(n.rows))[:len(n.rows)]
	if err := taken.Upsert((*statestore.Keys)(b.Keys), n.rows, n.slots); err != nil {
		return err
	}
	n.ids = append(n.ids[:0], columnar.Int64s(b.Cols[last])...)
	for j, i := range n.rows {
		slot, partition := n.slots[j], b.Keys.Partition[i]
		id := max(uint64(n.ids[i])+1, taken.Words()[slot]) - 1
		for taken.Words()[slot] != 0 {
			id = nextID(id, partition, n.partitions)
			n.key = AppendID(n.key[:0], id)
			if slot, err = n.one.UpsertOne(taken, partition, n.key); err != nil {
				return err
			}
		}
		taken.Words()[slot], taken.Words()[n.slots[j]] = id+1, id+1
		n.ids[i] = int64(id)
	}
	n.cols = append(append(n.cols[:0], b.Cols[:last]...), columnar.Integers(idType, n.ids))
	return out.Emit(&columnar.Batch{Schema: b.Schema, Cols: n.cols, Rows: b.Rows, Sel: b.Sel, Traces: b.Traces})
}

// ScanTable implements operators.TableScanner. All rows have been emitted.
func (n *rowIDAssigner) ScanTable(operators.Output) error {
	n.taken.Drop(0)
	return nil
}
