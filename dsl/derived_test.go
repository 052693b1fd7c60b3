package dsl

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators"
)

// An operator that left out its Class was called exact, whatever it did.
func TestDerivedClass(t *testing.T) {
	key := [][]string{{"k"}}
	for name, test := range map[string]struct {
		plan operators.Plan
		want operators.Class
	}{
		"stateless":        {operators.Plan{}, operators.Exact},
		"keyed":            {operators.Plan{Key: key}, operators.Arrival},
		"keyed, declared":  {operators.Plan{Key: key, SetClass: true}, operators.Exact},
		"keyed and timed":  {operators.Plan{Key: key, Timing: &operators.Timing{}}, operators.Exact},
		"keyed and weaker": {operators.Plan{Key: key, Class: operators.Convergent}, operators.Convergent},
	} {
		if got := derivedClass(&test.plan); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

// An after-commit sink that left out its Guarantee was called exactly once.
func TestDerivedGuarantee(t *testing.T) {
	verbs := &connectors.Registry{}
	err := errors.Join(verbs.AddSource(topicSource()), verbs.AddSink(&connectors.SinkSpec{
		Name: "hook", Summary: "Calls a URL.",
		Plan: func(connectors.SinkInput) (*connectors.SinkPlan, error) {
			return &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return nil, errors.ErrUnsupported }}, nil
		},
	}))
	if err != nil {
		t.Fatal(err)
	}
	g, err := Parse("p.yaml", []byte("pipeline: p\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {o: {from: s, hook: {}}}\n"), Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	if got := g.Guarantee(); got != connectors.AtMostOnce {
		t.Errorf("the pipeline writes %v", got)
	}
}
