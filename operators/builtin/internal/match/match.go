// Package match implements the verb match, which finds sequences of rows.
package match

import (
	_ "embed"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(matchSpec)) }

//go:embed match.md
var matchDoc string

var matchSpec = &operators.Spec{
	Name:    "match",
	Summary: "Finds sequences of rows, and rows that fail to come.",
	Doc:     matchDoc,
	Fields: []spec.Field{
		verb.By("the columns that all rows of a match have in common", "[card]"),
		{Name: "within", Type: spec.Duration, Required: true, Min: "1ms", Doc: "how long a match may take from its first row, in event time", Example: "10m"},
		{Name: "steps", Type: spec.Mappings, Required: true, Scalar: "where", Doc: "the steps in order, by name", Example: "{small: amount < 1, large: amount > 500}",
			Fields: []spec.Field{
				{Name: "where", Type: spec.Expr, Doc: "the condition for the step's rows"},
				{Name: "times", Type: spec.Int, Default: "1", Min: "1", Max: "10000", Doc: "how many such rows the step takes"},
				{Name: "absent", Type: spec.Expr, Doc: "in place of `where`: the condition for rows that must not come"},
			}},
		{Name: "compute", Type: spec.ExprMap, Doc: "further columns, from the rows of the steps", Example: "{amount: large.amount}"},
		{Name: "overlap", Type: spec.Boolean, Default: "false", Doc: "whether a match may begin before the previous one has ended"},
		{Name: "max_partial", Type: spec.Int, Min: "1", Max: "10000", Example: "1000",
			Doc: "the most partial matches of one key; it gives up further ones. Without it, none is given up"},
		verb.LatenessField,
	},
	Example: `suspects:
  from: sales
  match:
    by: [shop]
    within: 10m
    lateness: 10s
    steps:
      probe: {where: amount < 1, times: 3}
      large: amount > 500
      refund: {absent: amount == -large.amount}
    compute: {amount: large.amount}
`,
	Plan: planMatch,
}

// bounds are the columns that every result has.
var bounds = []columnar.Column{
	{Name: "match_start", Type: columnar.Type{Kind: columnar.Timestamp, Unit: columnar.Microsecond}},
	{Name: "match_end", Type: columnar.Type{Kind: columnar.Timestamp, Unit: columnar.Microsecond}},
}

func planMatch(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	by, lateness := c.Key("by"), c.Micros("lateness")
	p := readPattern(c)
	if err := c.Err(); err != nil {
		return nil, err
	}
	reads := p.columnsRead()
	plan, err := keyed.Config{
		Verb: "match", Inputs: []keyed.Input{{Schema: c.Schema, By: by, Reads: reads}},
		Results: slices.Concat(bounds, p.columns), Lateness: lateness, Expire: p.within,
		New: func(ctx *operators.Context) (keyed.Handler, error) { return newMatcher(p, ctx), nil },
	}.Plan()
	if err != nil {
		e := c.Errorf(c.Pos, "duplicate", "%s", err)
		e.Hint = "a result has the columns of by, match_start and match_end already"
		return nil, e
	}
	plan.Notes = p.notes
	// Without overlap a match also decides which rows are left for the next, so the promise does not hold for a key
	// whose partial matches follow each other without a pause.
	plan.Timing.Reach = p.within + 1
	plan.Timing.ReportsSilence = p.steps[len(p.steps)-1].absent
	p.completeLayout(&plan.StateLayout, plan.Columns[0])
	kept := "the"
	if p.maxPartial > 0 {
		kept = fmt.Sprint("up to ", p.maxPartial)
	}
	plan.Keeps = fmt.Sprintf("rows until the watermark is %s, and %s partial matches of each key for %s",
		verb.PastText(lateness), kept, spec.DurationText(verb.Duration(p.within)))
	return plan, nil
}
