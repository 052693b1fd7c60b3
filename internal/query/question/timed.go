package question

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// timed returns a step that sets the rows' event time, to columnar.MinTime where they have none. A source's
// event_time would make such rows fail. With watch, only that sees the times, and can read the named columns.
// Without a program all rows get the same time.
func timed(name string, schema *columnar.Schema, program *expr.Program, columns []string, watch func(*columnar.Batch)) Step {
	columns = append([]string{}, columns...)
	if program != nil {
		columns = append(columns, program.Columns()...)
	}
	return Step{Name: name, Plan: &operators.Plan{
		Output: schema, Columns: [][]string{columns}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) {
			t := &timing{watch: watch}
			if program != nil {
				t.eval = program.New()
			}
			return t, nil
		},
	}}
}

type timing struct {
	noHooks
	eval  *expr.Eval
	watch func(*columnar.Batch)
	batch columnar.Batch
}

func (t *timing) Process(_ int, b *columnar.Batch, out operators.Output) error {
	times := slices.Grow(t.batch.EventTime[:0], b.Rows)[:b.Rows]
	if t.eval != nil {
		values, faults, err := t.eval.Run(b)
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
	t.batch = *b
	t.batch.EventTime = times
	if t.watch == nil {
		return out.Emit(&t.batch)
	}
	t.watch(&t.batch)
	return out.Emit(b)
}

// noHooks completes an operator that only has Process.
type noHooks struct{}

func (noHooks) Open(*operators.Context) error                      { return nil }
func (noHooks) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (noHooks) Watermark(int64, operators.Output) error            { return nil }
func (noHooks) Close() error                                       { return nil }
