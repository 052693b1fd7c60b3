package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestPipelinesAreValid(t *testing.T) {
	pipelines := map[string]string{}
	for _, w := range works {
		if !w.auctions {
			pipelines[w.name] = w.yaml
		}
	}
	for _, v := range growingVerbs {
		pipelines[v.name] = v.yaml()
	}
	for name, yaml := range pipelines {
		if _, err := dsl.Parse("bench.yaml", fmt.Appendf(nil, yaml, "p", "in", "out"), dsl.Catalog{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestGrowth(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	var rep report
	c := config{rows: 2000, pairs: 1, dir: t.TempDir(), sync: "os"}
	if err := runScenario(t.Context(), c, scenario{"growth", growthTable}, &rep); err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	printGrowth(&table, rep.Growth)
	for _, v := range growingVerbs {
		if !strings.Contains(table.String(), v.name) {
			t.Errorf("the table says nothing of %q:\n%s", v.name, &table)
		}
	}
}

// editedBranchesYAML forwards the records of two branches that edit them differently.
const editedBranchesYAML = `
pipeline: %s
sources:
  bids: {topic: %s, schema: {channel: string}}
operators:
  kind: {from: bids, split: {apple: channel == "apple"}}
  masked: {from: kind.apple, set: {channel: mask(channel)}}
sinks:
  out: {from: [masked, kind.rest], topic: {name: %s, forward: true, headers: {channel: channel}}, format: json}
`

// TestNoAllocationPerEvent counts the whole process's allocations, the log's too, so it runs alone.
// Batches and epochs allocate, which comes to a small fraction of an allocation per event.
func TestNoAllocationPerEvent(t *testing.T) {
	testseed.Long(t)
	const rows, most = 400_000, 0.7
	ctx := t.Context()
	b, err := newFixture(ctx, config{rows: rows, dir: t.TempDir(), sync: "os"}, "allocations", &report{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	check := func(name string, prepare func() (side, error)) {
		t.Run(name, func(t *testing.T) {
			s, err := prepare()
			if err != nil {
				t.Fatal(err)
			}
			got, err := b.sample(s, 0)
			if err != nil {
				t.Fatal(err)
			}
			each := float64(got.allocs) / float64(s.events)
			if t.Logf("%.3f allocations per event", each); each > most {
				t.Errorf("want at most %v", most)
			}
		})
	}
	tidy := work{name: "filter_map", stream: bids, comparison: comparison{yaml: filterMapYAML}}
	forwards := work{name: "forward", stream: bids, comparison: comparison{yaml: forwardYAML}}
	edits := work{name: "forward_edited", stream: bids, comparison: comparison{yaml: editedBranchesYAML}}
	// The added column makes the projection search the undeclared members too.
	masks := work{name: "mask", stream: signups, comparison: comparison{yaml: strings.Replace(fmt.Sprintf(maskYAML, `"*": json`), "mask(email)", "mask(email), plan: 1", 1)}}
	for _, w := range append([]work{tidy, forwards, edits, masks}, works...) {
		check(w.name, func() (side, error) { return w.side(ctx, b) })
	}
	for _, v := range growingVerbs {
		check(v.name, func() (side, error) { return v.side(ctx, b, shapeOf(10, 1000, 10_000), rows) })
	}
}

// TestTwin compares the test's binary with itself.
func TestTwin(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for rows, want := range map[string]string{"20000": "", "30000": "the builds wrote different rows"} {
		var rep report
		c := config{rows: 20_000, pairs: 2, dir: t.TempDir(), sync: "os", against: exe}
		c.args = []string{"-rows", rows, "-naive-rows", "0", "-pairs", "2", "-sync", "os", "-dir", t.TempDir()}
		err := withTwin(t.Context(), c, scenarios[0], &rep)
		if want != "" {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with %s rows in the twin: %v, want %q", rows, err, want)
			}
		} else if err != nil || len(rep.Results) != 2 || rep.Results[0].Base != otherBuild || len(rep.Results[0].Ratio) != 2 {
			t.Errorf("got %d results and %v, want two sides with two ratios", len(rep.Results), err)
		}
	}
}
