package dsl

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

const withOwnOperator = `pipeline: p
sources: {in: {file: in.json, format: json, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators: {op: {from: in, own: {}}}
sinks: {out: {from: [op, op.late], file: out.json}}`

// A program that embedded the engine without blank imports was told to "use one of the verbs ".
func TestNoVerbsAreRegistered(t *testing.T) {
	_, err := Parse("p.yaml", []byte(withOwnOperator), Catalog{Operators: &operators.Registry{}})
	var all spec.Errors
	if !errors.As(err, &all) || !strings.Contains(all[0].Hint, `import _ "github.com/millrace/millrace/operators/builtin"`) {
		t.Errorf("got %v", err)
	}
}

// Lint told the user of a custom operator to set lateness, a key that it lacked.
func TestLintAdvisesOnlyKeysThatExist(t *testing.T) {
	for want, fields := range map[bool][]spec.Field{false: nil, true: {{Name: "lateness", Type: spec.Duration}}} {
		verbs := &operators.Registry{}
		verbs.Add(&operators.Spec{Name: "own", Summary: "Waits.", Fields: fields, Plan: func(in operators.PlanInput) (*operators.Plan, error) {
			return &operators.Plan{
				Output: in.Inputs[0], Key: [][]string{{}}, KeepsEventTime: true, Timing: &operators.Timing{FirstEnd: func(t int64) int64 { return t + 1 }},
				New: func() (operators.Operator, error) { return nil, errors.ErrUnsupported },
			}, nil
		}})
		g, err := Parse("p.yaml", []byte(withOwnOperator), Catalog{Operators: verbs})
		if err != nil {
			t.Fatal(err)
		}
		advised := false
		for _, w := range Lint(g) {
			advised = advised || strings.Contains(w.Hint, "lateness")
		}
		if advised != want {
			t.Errorf("with fields %v: %v", fields, Lint(g))
		}
	}
}
