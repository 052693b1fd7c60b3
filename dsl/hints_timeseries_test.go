package dsl_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// faultsOf returns the errors or warnings of a pipeline with some sources, whose operator `it` has the results.
func faultsOf(sources, operators string) string {
	g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources: {"+sources+"}\noperators: {"+operators+"}\nsinks: {out: {from: it, topic: out}}"), catalog)
	if err != nil {
		return err.Error()
	}
	return dsl.Lint(g).Error()
}

// The refusal of ASOF JOIN led to a second refusal, and then to a lookup join, which is not exact.
func TestHintsLeadToAnAsOfJoin(t *testing.T) {
	const (
		sources = "trades: {topic: trades, schema: {k: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}, " +
			"quotes: {topic: quotes, schema: {k: string, bid: int64, at: timestamp}, %s}"
		stream = "event_time: {field: at, out_of_order: 0s}"
		latest = "latest: {from: quotes, table: {key: k, expire: never}}, "
		asOf   = `it: {sql: "SELECT t.k, q.bid FROM trades t JOIN %s FOR SYSTEM_TIME AS OF t.at AS q ON q.k = t.k"}`
	)
	for _, operators := range []string{
		`it: {sql: "SELECT t.k, q.bid FROM trades t ASOF JOIN quotes q ON q.k = t.k AND t.at >= q.at"}`,
		fmt.Sprintf(asOf, "quotes"),
		latest + fmt.Sprintf(asOf, "latest"),
		latest + "it: {from: {left: trades, right: latest}, join: {on: k, lookup: true, prefix: q_}}",
	} {
		if got := faultsOf(fmt.Sprintf(sources, stream), operators); !strings.Contains(got, "table: {key: …, history: true}") {
			t.Errorf("%s: %s", operators, got)
		}
	}
	if got := faultsOf(fmt.Sprintf(sources, "table: {key: k, history: true}, event_time: {field: at, idle: 1s}"), fmt.Sprintf(asOf, "quotes")); got != "" {
		t.Error(got)
	}
}

// A map as a key was refused with the advice to extract one value, which merges different label sets.
func TestHintForAMapAsAKeyWorks(t *testing.T) {
	const (
		source = "points: {topic: points, schema: {labels: {'*': string}}}"
		count  = "it: {from: points, aggregate: {by: %s, expire: never, compute: {n: count()}}}"
	)
	refusal := faultsOf(source, fmt.Sprintf(count, "labels"))
	advice := regexp.MustCompile(`by: (\{name: 'string\(json\(labels\)\)'\})`).FindStringSubmatch(refusal)
	if advice == nil {
		t.Fatal(refusal)
	}
	if got := faultsOf(source, fmt.Sprintf(count, advice[1])); got != "" {
		t.Error(got)
	}
}
