package question

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// view is the operator of a step that no verb has. It sets the selection or the times of a batch, and changes no value.
type view struct {
	change func(*columnar.Batch) error // gets a shallow copy
	batch  columnar.Batch
}

// viewStep returns a step whose operators each get a change of their own, which can read the named columns.
func viewStep(name string, schema *columnar.Schema, columns []string, newChange func() func(*columnar.Batch) error) Step {
	return Step{Name: name, Plan: &operators.Plan{
		Output: schema, Columns: [][]string{append([]string{}, columns...)}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return &view{change: newChange()}, nil },
	}}
}

func (v *view) Process(_ int, b *columnar.Batch, out operators.Output) error {
	v.batch = *b
	if err := v.change(&v.batch); err != nil || v.batch.Len() == 0 {
		return err
	}
	return out.Emit(&v.batch)
}

func (*view) Open(*operators.Context) error                      { return nil }
func (*view) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*view) Watermark(int64, operators.Output) error            { return nil }
func (*view) Close() error                                       { return nil }

// timed returns a step that sets the rows' event time, to columnar.MinTime where they have none. A source's
// event_time would make such rows fail. With watch, only that sees the times, and can read the named columns.
// Without a program all rows get the same time.
func timed(name string, schema *columnar.Schema, program *expr.Program, columns []string, watch func(*columnar.Batch)) Step {
	if program != nil {
		columns = slices.Concat(columns, program.Columns())
	}
	return viewStep(name, schema, columns, func() func(*columnar.Batch) error {
		var times []int64
		var eval *expr.Eval
		if program != nil {
			eval = program.New()
		}
		return func(b *columnar.Batch) error {
			times = slices.Grow(times[:0], b.Rows)[:b.Rows]
			if eval != nil {
				values, faults, err := eval.Run(b)
				if err != nil {
					return err
				}
				copy(times, columnar.Int64s(values))
				for row := range b.Selected() {
					if values.IsNull(int(row)) || faults.Get(row) != nil {
						times[row] = columnar.MinTime
					}
				}
			}
			own := b.EventTime
			b.EventTime = times
			if watch != nil {
				watch(b)
				b.EventTime = own
			}
			return nil
		}
	})
}
