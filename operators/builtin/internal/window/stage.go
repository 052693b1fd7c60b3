package window

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// ErrTooFar fails a row whose windows would overflow.
var ErrTooFar = errors.New("the event time is too far from 1970 to be in a window")

// Stage plans a stateless operator that emits each row once for each of its tumbling or hopping windows. bounds are the
// columns that it adds: the window's start, and possibly its end. The operator first runs the projection before, if that is
// not nil. rows is the schema behind that projection.
func Stage(before *operators.Plan, rows *columnar.Schema, bounds []columnar.Column, w Assigner) (_ *operators.Plan, err error) {
	if before == nil {
		if before, err = verb.Project(rows, verb.PassThrough(rows), nil); err != nil {
			return nil, err
		}
	}
	plan := *before
	if plan.Output, err = columnar.NewSchema(slices.Concat(rows.Columns, bounds)...); err != nil {
		return nil, err
	}
	plan.InPlace, plan.MayFail = w.Panes == 1, true
	plan.New = func() (operators.Operator, error) {
		projection, err := before.New()
		return &stage{Operator: projection, assigner: assigner{windows: w, schema: plan.Output, bounds: verb.NewBuffers(bounds)}}, err
	}
	return &plan, nil
}

// stage is a projection whose output passes an assigner.
type stage struct {
	operators.Operator
	assigner assigner
}

func (s *stage) Process(input int, b *columnar.Batch, out operators.Output) error {
	s.assigner.Output = out
	return s.Operator.Process(input, b, &s.assigner)
}

// assigner is an output that adds the bounds of windows to the rows. It emits a batch once for each window of a row, and
// so copies no column.
type assigner struct {
	operators.Output
	windows Assigner
	schema  *columnar.Schema
	bounds  []*columnar.Buffer
	cols    []arrow.Array
	batch   columnar.Batch
	runs    []run
	valid   []int32
}

// run is consecutive physical rows that lie in one pane.
type run struct {
	label int64
	rows  int
}

// Emit implements operators.Output.
func (a *assigner) Emit(b *columnar.Batch) error {
	if b = a.findPanes(b); b.Len() == 0 {
		return nil
	}
	for later := range a.windows.Panes {
		for _, column := range a.bounds {
			column.Reset(column.Type)
		}
		for _, r := range a.runs {
			var bounds [2]int64
			bounds[0], bounds[1] = a.windows.Bounds(a.windows.Grid.Next(r.label, later))
			for i, column := range a.bounds {
				for range r.rows {
					column.AppendInt64(bounds[i])
				}
			}
		}
		a.cols = append(a.cols[:0], b.Cols...)
		for _, column := range a.bounds {
			a.cols = append(a.cols, column.Array())
		}
		a.batch = *b
		a.batch.Schema, a.batch.Cols = a.schema, a.cols
		if err := a.Output.Emit(&a.batch); err != nil {
			return err
		}
	}
	return nil
}

// findPanes sets a.runs, and returns b without the rows that can have no window. Rows that are not selected join a run
// next to them.
func (a *assigner) findPanes(b *columnar.Batch) *columnar.Batch {
	a.runs, a.valid = a.runs[:0], a.valid[:0]
	var pane calendar.Interval
	covered := 0
	for row := range b.Selected() {
		if t := b.EventTime[row]; t < pane.Start || t >= pane.End {
			if !a.windows.inRange(t) {
				a.RowError(b, row, ErrTooFar)
				continue
			}
			if n := len(a.runs); n > 0 {
				a.runs[n-1].rows, covered = int(row)-covered, int(row)
			}
			pane = a.windows.At(t)
			a.runs = append(a.runs, run{label: pane.Label})
		}
		a.valid = append(a.valid, row)
	}
	if n := len(a.runs); n > 0 {
		a.runs[n-1].rows = b.Rows - covered
	}
	if len(a.valid) < b.Len() {
		return b.Select(a.valid)
	}
	return b
}
