package main

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/dsl"
)

const root = "../.."

func run(t *testing.T, args ...string) {
	t.Helper()
	var out bytes.Buffer
	if cli.Run(t.Context(), args, nil, &out, &out) != 0 {
		t.Errorf("millrace %q: %s", args, &out)
	}
}

// A new function, aggregate, operator or format fails here, unless its example or signature gives a case that plans.
func TestEveryFeatureHasACaseThatPlans(t *testing.T) {
	cases, err := allCases(root)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	registerKeyed()
	events := pipeline{source: fileSource("events.json", "json", columns)}.text("events")
	if err := os.WriteFile("events.yaml", []byte(events), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeEvents("events.json", "json", columns, 10); err != nil {
		t.Fatal(err)
	}
	run(t, "query", "events.yaml", "--node", "events", "--out", "events.parquet")
	seen := map[string]bool{}
	for _, trial := range trialsOf(cases) {
		if seen[trial.name] {
			t.Errorf("two trials are named %s", trial.name)
		}
		seen[trial.name] = true
		if trial.prompt != "" {
			run(t, "query", eventsTable.ReplaceAllString(trial.prompt, "'events.parquet'"))
		}
		if trial.pipeline.source == "" {
			continue
		}
		if _, err := dsl.Parse("case.yaml", []byte(trial.pipeline.text("job")), dsl.Catalog{}); err != nil {
			t.Errorf("%s does not plan; correct its case in bench/sweep/cases, or add one in place of the derived one:\n%v", trial.name, err)
		}
	}
}

// The features are read from text, which could change its form unnoticed.
func TestFeaturesAreFound(t *testing.T) {
	listed, err := listedFeatures()
	if err != nil {
		t.Fatal(err)
	}
	inSQL, err := sqlFeatures(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"expr concat", "expr without", "operator unnest", "format protobuf", "aggregate count", "aggregate p99",
		"aggregate variance", "sql coalesce", "sql ||", "query unnest", "aggregate mode", "query nth_value"} {
		if !slices.ContainsFunc(slices.Concat(listed, inSQL), func(f feature) bool { return f.kind+" "+f.names[0] == want }) {
			t.Errorf("%s is not among the features", want)
		}
	}
}

func TestAFeatureWithoutACase(t *testing.T) {
	written := []sweepCase{{kind: expression, title: "len(squeeze(word))"}}
	derived := fromExample("squeeze", "len(squeeze(\"a  b\", 1))\n  = 3")
	cases, err := complete(written, []feature{{expression, []string{"squeeze"}, derived}, {kind: operator, names: []string{"shuffle"}}})
	if err == nil || !strings.Contains(err.Error(), "shuffle has no case") {
		t.Errorf("the error is %v", err)
	}
	want := sweepCase{kind: expression, title: "len(squeeze(given, 1))", input: `"a  b"`, equals: "3"}
	if len(cases) != 2 || cases[1] != want {
		t.Errorf("the cases are %+v", cases)
	}
}

func TestSameRows(t *testing.T) {
	for _, c := range []struct {
		ours, theirs string
		same         bool
	}{
		{`{"v":[0.30000000000000004,null]}`, `{"v":[0.3,null]}`, true},
		{`{"v":"2026-05-04T10:00:00.5Z"}`, `{"v":"2026-05-04 10:00:00.500+00"}`, true},
		{`{"k":"a","v":1}` + "\n" + `{"k":"b","v":2}`, `{"k":"b","v":2}` + "\n" + `{"k":"a","v":1}`, true},
		{`{"v":1}` + "\n" + `{"v":2}`, `{"v":2}` + "\n" + `{"v":1}`, false},
		{`{"v":"2026-05-04T10:00:00Z"}`, `{"v":"2026-05-04 10:00:01"}`, false},
		{`{"v":1000000}`, `{"v":1000001}`, false},
		{`{"v":"a"}`, `{"v":"b"}`, false},
		{`{"v":"1"}`, `{"v":1}`, false},
		{`{"v":null}`, `{"v":[]}`, false},
		{`{"v":1}`, `{"v":1,"w":2}`, false},
		{"", "", false},
	} {
		if err := sameRows([]byte(c.ours), []byte(c.theirs), 0); (err == nil) != c.same {
			t.Errorf("%s and %s: %v", c.ours, c.theirs, err)
		}
	}
}
