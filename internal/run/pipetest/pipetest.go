// Package pipetest runs the tests declared in a pipeline file. It implements `millrace test`, and
// a program with custom verbs can call it from a Go test:
//
//	graph, err := dsl.Load("pipeline.yaml", dsl.Catalog{})
//	for i := range graph.Tests {
//		report, err := pipetest.Run(ctx, graph, &graph.Tests[i], pipetest.Options{})
//		if !report.Passed() {
//			t.Error(report)
//		}
//	}
//
// Rows pass through the engine, but no real source or sink is opened; see engine.Trial.
package pipetest

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/trialsink"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Options configures Run.
type Options struct {
	// Seed seeds the Interleaved run; default 1.
	Seed uint64
}

// Way is a mode of feeding a test's rows to the engine.
type Way uint8

// The modes, in the order in which Run tries them.
const (
	AsWritten   Way = iota // each list of rows at once
	RowByRow               // each row in a batch of its own
	Interleaved            // rows spread over partitions that take turns at random
)

func (w Way) String() string {
	return [...]string{"as written", "row by row", "with partitions interleaved"}[w]
}

// Report is the result of a test: that of the first Way that failed, if any did.
type Report struct {
	Test *dsl.Test
	Way  Way
	Seed uint64
	// Stopped is the error that ended the pipeline, at the step StoppedAt; nil if it ran.
	Stopped   error
	StoppedAt spec.Pos
	// Checks are the rows of the test's `expect` steps.
	Checks []Check
}

// Check compares the rows that a sink got with the expected ones.
type Check struct {
	Expected *dsl.Rows
	Came     *columnar.Batch
	// Differences are the rows without a match; none if the sink got what was expected.
	Differences []Difference

	causes []string // see explain
}

// Passed reports whether the pipeline ran and every check matched.
func (r *Report) Passed() bool {
	return r.Stopped == nil && !slices.ContainsFunc(r.Checks, func(c Check) bool { return len(c.Differences) > 0 })
}

// Changes returns the edits, for dsl.UpdateTests, that fix a test that fails AsWritten.
func (r *Report) Changes() []dsl.ExpectedRows {
	var changes []dsl.ExpectedRows
	for _, c := range r.Checks {
		if len(c.Differences) == 0 || r.Way != AsWritten || r.Stopped != nil {
			continue
		}
		change := dsl.ExpectedRows{Old: c.Expected, New: c.Came, Replace: map[int]int{}}
		for _, d := range c.Differences {
			// Only deletes are marked in the file, so a delete and an upsert cannot be paired.
			other := d.Expected >= 0 && d.Came >= 0 && c.Expected.Node.Table != nil &&
				c.Expected.Batch.Cols[0].ValueStr(d.Expected) != c.Came.Cols[0].ValueStr(d.Came)
			if d.Expected >= 0 && d.Came >= 0 && !other {
				change.Replace[d.Expected] = d.Came
				continue
			}
			if d.Expected >= 0 {
				change.Remove = append(change.Remove, d.Expected)
			}
			if d.Came >= 0 {
				change.Add = append(change.Add, d.Came)
			}
		}
		changes = append(changes, change)
	}
	return changes
}

// Run runs a test in every Way. It returns an error if the test is invalid or ctx is done.
func Run(ctx context.Context, g *dsl.Graph, test *dsl.Test, o Options) (*Report, error) {
	if len(test.Faults) > 0 {
		return nil, test.Faults
	}
	o.Seed = max(o.Seed, 1)
	var report *Report
	for way := AsWritten; way <= Interleaved; way++ {
		if way == Interleaved && g.Class() == operators.Arrival {
			break // the order of rows may matter
		}
		report = &Report{Test: test, Way: way, Seed: o.Seed}
		err := report.run(ctx, g)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		} else if err != nil {
			report.Stopped = err
		}
		if !report.Passed() {
			break
		}
	}
	return report, nil
}

// run runs the test in one way.
func (r *Report) run(ctx context.Context, g *dsl.Graph) (err error) {
	sinks := map[string]*trialsink.Sink{}
	o := engine.TrialOptions{Graph: g, RowByRow: r.Way == RowByRow, Sink: func(n *dsl.Node) connectors.AfterCommitSink {
		sinks[n.Name] = trialsink.New(n)
		return sinks[n.Name]
	}}
	if r.Way == Interleaved {
		o.Seed = r.Seed
	}
	trial, err := engine.OpenTrial(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	crash := engine.NoCrash
	epoch := func() error {
		now := crash
		crash = engine.NoCrash
		return trial.Epoch(ctx, now)
	}
	for i := range r.Test.Script {
		step := &r.Test.Script[i]
		r.StoppedAt = step.Pos
		switch {
		case step.Crash != "":
			if crash != engine.NoCrash {
				err = epoch() // each crash gets its own epoch
			}
			crash = crashes[step.Crash]
		case step.Expect != nil:
			if i == 0 {
				err = epoch() // an aggregate of a table has a row before any input
			}
			for j := range step.Expect {
				e := &step.Expect[j]
				check := compare(e, copySelected(sinks[e.Node.Name].Take()), r.Way)
				check.explain(g, trial)
				r.Checks = append(r.Checks, check)
			}
		default:
			for _, rows := range step.In {
				err = errors.Join(err, trial.Rows(rows.Node.Name, rows.Batch))
			}
			for _, a := range step.Advance {
				trial.Advance(a.Source.Name, a.To)
			}
			if err == nil {
				err = epoch()
			}
		}
		if err != nil {
			return err
		}
	}
	if crash != engine.NoCrash {
		return epoch()
	}
	return nil
}

// copySelected returns a new batch that has only the selected rows of b.
func copySelected(b *columnar.Batch) *columnar.Batch {
	rows := &columnar.Batch{Schema: b.Schema, Rows: len(b.Sel)}
	for i, c := range b.Schema.Columns {
		col := columnar.NewBuffer(c.Type, len(b.Sel))
		col.Gather(b.Cols[i], b.Sel)
		rows.Cols = append(rows.Cols, col.Array())
	}
	return rows
}

var crashes = map[string]engine.Crash{
	"between_epochs": engine.BeforeEpoch,
	"before_commit":  engine.BeforeCommit,
	"after_commit":   engine.AfterCommit,
}
