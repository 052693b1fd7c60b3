package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testseed"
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
