package join

import (
	"cmp"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// commitJoin joins each stream row with the table as of the commit of the row's own transaction. The stream and the
// table come from one changefeed; see operators.Plan.ByCommit.
//
// It is a temporalJoin on the changefeed's commit clock: each row's commit stamp takes the place of its event time. The
// row's own event time and Batch.Before are kept in two extra columns, which hold MinTime if the row has no such time.
type commitJoin struct {
	*temporalJoin
	truncating bool // a truncation has steps left
	voided     bool // that truncation has already undone the earlier changes of its own transaction

	cols []arrow.Array
	none []int64 // all MinTime
}

var timeType = columnar.Type{Kind: columnar.Int64}

// planByCommit changes the plan of a temporalJoin into the plan of a commitJoin. It returns the schema of the rows that
// wait.
func planByCommit(plan *operators.Plan, in operators.PlanInput, stream int) (*columnar.Schema, error) {
	plan.ByCommit, plan.Timing = true, nil
	plan.StateLayout.ByCommit = true
	plan.Keeps = "the latest row of each key of the table; the stream's rows until their transaction is complete"
	if v := in.Config.Get("lateness"); v.Set {
		w := spec.Errorf(v.Pos, "join-lateness", "lateness has no effect: a row sees the table as of its commit, and is never late here")
		w.Hint = "remove it"
		plan.Warnings = append(plan.Warnings, w)
	}
	return columnar.NewSchema(append(slices.Clone(in.Inputs[stream].Columns),
		columnar.Column{Name: "= event time", Type: timeType}, columnar.Column{Name: "= before", Type: timeType})...)
}

func newCommitJoin(j *temporalJoin) *commitJoin {
	j.out.stamped = true
	if j.candidates != nil {
		j.candidates.probe.stamped = true
	}
	return &commitJoin{temporalJoin: j}
}

func (j *commitJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	if input != j.stream {
		return j.temporalJoin.Process(input, b, out)
	}
	last := len(b.Cols) - 1
	j.cols = append(append(j.cols[:0], b.Cols[:last]...), j.column(b.EventTime, b.Rows), j.column(b.Before, b.Rows))
	c := *b
	c.Schema = j.schema
	c.Cols = j.cols
	c.EventTime = arrow.GetValues[int64](b.Cols[last].Data(), 1)
	c.Before = nil
	return j.temporalJoin.Process(input, &c, out)
}

func (j *commitJoin) column(times []int64, rows int) arrow.Array {
	if times == nil {
		for len(j.none) < rows {
			j.none = append(j.none, columnar.MinTime)
		}
		times = j.none
	}
	return columnar.Integers(timeType, times[:rows])
}

// ownTimes returns the event times and Batch.Before that Process has moved into columns.
func ownTimes(b *columnar.Batch) (times, before []int64) {
	n := len(b.Cols)
	if times = arrow.GetValues[int64](b.Cols[n-2].Data(), 1); slices.Max(times) == columnar.MinTime {
		return nil, nil
	}
	return times, arrow.GetValues[int64](b.Cols[n-1].Data(), 1)
}

// Truncate implements operator.Truncater.
func (j *commitJoin) Truncate(at int64) error { return j.truncate(at, nil) }

// Reread implements operator.Rereader.
func (j *commitJoin) Reread(at int64, step *reread.Step, inSource func(string) string) error {
	return j.versions.Reread(step, inSource, func(filter table.KeyFilter) error { return j.truncate(at, filter) })
}

func (j *commitJoin) truncate(at int64, filter table.KeyFilter) error {
	j.truncating = true
	if !j.voided {
		if err := j.versions.Void(at, filter); err != nil {
			return err
		}
	}
	err := j.versions.Truncate(at, filter)
	j.truncating, j.voided = err != nil, err != nil
	return err
}

// Watermark does nothing: event time says nothing about commits.
func (j *commitJoin) Watermark(int64, operators.Output) error { return nil }

// FlushEpoch implements operators.EpochFlusher. It advances the table's horizon, because only at the end of an epoch is
// it certain that no row in flight needs an older version. The rows that still wait must see their whole transaction,
// so the changes of that transaction need no separate versions either.
func (j *commitJoin) FlushEpoch(out operators.Output) error {
	left := j.release(j.tableWatermark, out)
	if left == nil && !j.truncating && j.tableWatermark != columnar.MaxTime {
		left = j.versions.Advance(j.tableWatermark + 1)
	}
	if left != nil && !errors.Is(left, operators.ErrUnfinished) {
		return left
	}
	return cmp.Or(j.save(), left)
}
