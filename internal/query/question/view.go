package question

import (
	"slices"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Stateless is the operator of a step that no verb has.
type Stateless func(*columnar.Batch, operators.Output) error

// Process implements operators.Operator.
func (s Stateless) Process(_ int, b *columnar.Batch, out operators.Output) error { return s(b, out) }

// Open implements operators.Operator.
func (Stateless) Open(*operators.Context) error { return nil }

// Timer implements operators.Operator.
func (Stateless) Timer(int32, []byte, int64, operators.Output) error { return nil }

// Watermark implements operators.Operator.
func (Stateless) Watermark(int64, operators.Output) error { return nil }

// Close implements operators.Operator.
func (Stateless) Close() error { return nil }

// viewStep returns a step that sets the selection or the times of a batch, and changes no value. Its operators each
// get a change of their own, which can read the named columns.
func viewStep(name string, schema *columnar.Schema, columns []string, newChange func() func(*columnar.Batch) error) Step {
	return Step{Name: name, Plan: &operators.Plan{
		Output: schema, Columns: [][]string{append([]string{}, columns...)}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return newView(newChange()), nil },
	}}
}

// newView returns an operator that emits a shallow copy of each batch, after a change.
func newView(change func(*columnar.Batch) error) Stateless {
	var batch columnar.Batch
	return func(b *columnar.Batch, out operators.Output) error {
		batch = *b
		if err := change(&batch); err != nil || batch.Len() == 0 {
			return err
		}
		return out.Emit(&batch)
	}
}

// begun returns a step that leaves out the rows whose time is after the present. Rows without a time stay.
func begun(schema *columnar.Schema, program *expr.Program, present *Present) Step {
	if present.Column != "" {
		program, _ = expr.Compile(expression(schema, present.Column), schema, expr.Options{}) // it names a column
	}
	return viewStep(BegunStep, schema, program.Columns(), func() func(*columnar.Batch) error {
		var kept []int32
		eval := program.New()
		return func(b *columnar.Batch) error {
			values, faults, err := eval.Run(b)
			if err != nil {
				return err
			}
			times := columnar.Int64s(values)
			kept = slices.Grow(kept[:0], b.Rows)
			for row := range b.Selected() {
				if times[row] <= present.Last || values.IsNull(int(row)) || faults.Get(row) != nil {
					kept = append(kept, row)
				}
			}
			if len(kept) < b.Len() {
				present.LeftOut(b)
				b.Sel = kept
			}
			return nil
		}
	})
}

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
