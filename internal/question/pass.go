package question

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// Pass returns a step that emits the rows it gets. Each task calls newEdit, and the result for a copy of each
// batch, whose fields it can replace. It can read the named columns.
func Pass(name string, schema *columnar.Schema, columns []string, newEdit func() func(*columnar.Batch) error) Step {
	return Step{Name: name, Plan: &operators.Plan{
		Output: schema, Columns: [][]string{append([]string{}, columns...)}, PassesThrough: true, InPlace: true, KeepsEventTime: true,
		New: func() (operators.Operator, error) { return &pass{edit: newEdit()}, nil },
	}}
}

// timed returns a step that sets the rows' event time, to columnar.MinTime where they have none. A source's
// event_time would make such rows fail. With watch, only that sees the times. program can be nil.
func timed(name string, schema *columnar.Schema, program *expr.Program, columns []string, watch func(*columnar.Batch)) Step {
	if program != nil {
		columns = slices.Concat(columns, program.Columns())
	}
	return Pass(name, schema, columns, func() func(*columnar.Batch) error {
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
			if b.EventTime = times; watch != nil {
				watch(b)
				b.EventTime = own
			}
			return nil
		}
	})
}

type pass struct {
	edit  func(*columnar.Batch) error
	batch columnar.Batch
}

func (p *pass) Process(_ int, b *columnar.Batch, out operators.Output) error {
	p.batch = *b
	if err := p.edit(&p.batch); err != nil {
		return err
	}
	return out.Emit(&p.batch)
}

func (*pass) Open(*operators.Context) error                      { return nil }
func (*pass) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*pass) Watermark(int64, operators.Output) error            { return nil }
func (*pass) Close() error                                       { return nil }
