package builtin

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
)

// untimedJoin joins a stream without event time with the latest rows of a source table.
//
// Both sources start together, so the first rows would see an empty table. They wait for
// the table's first watermark, which follows its source's initial contents.
type untimedJoin struct {
	*tableJoin
	latest  *latest
	waiting *held.Rows
	loaded  bool
	zeros   []int64 // buffered rows all get time 0, so they are released by position
}

func newUntimedJoin(j *tableJoin, rows *latest) *untimedJoin {
	j.table = &currentTable{rows: rows}
	return &untimedJoin{tableJoin: j, latest: rows}
}

func (j *untimedJoin) Open(ctx *operators.Context) (err error) {
	if err := j.tableJoin.Open(ctx); err != nil {
		return err
	}
	j.waiting, err = held.Open(ctx.State, waitingSpace, j.schema, j.key)
	return err
}

func (j *untimedJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	switch {
	case input != j.stream:
		return j.latest.Process(0, b, out)
	case j.loaded:
		return j.join(b, out)
	}
	j.zeros = slices.Grow(j.zeros[:0], b.Rows)[:b.Rows]
	timed := *b
	timed.EventTime = j.zeros
	return j.waiting.Add(&timed)
}

// Complete implements operators.Completer.
func (j *untimedJoin) Complete(reading int64) error { return j.latest.Complete(reading) }

// TableWatermark implements operators.TableWatcher.
func (j *untimedJoin) TableWatermark(t int64, out operators.Output) error {
	if err := j.latest.Watermark(t, out); err != nil || j.loaded {
		return err
	}
	j.loaded = true
	return j.waiting.Release(columnar.MaxTime, func(b *columnar.Batch) error { return j.join(b, out) })
}

// FlushEpoch implements operators.EpochFlusher.
func (j *untimedJoin) FlushEpoch(operators.Output) error { return j.waiting.Flush() }
