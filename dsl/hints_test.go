package dsl_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// parseOperator parses a pipeline with one operator, which can read a stream or a table.
func parseOperator(operator string) (*dsl.Graph, error) {
	return dsl.Parse("t.yaml", []byte(`pipeline: p
sources:
  clicks: {topic: clicks, schema: {n: int64, text: string, at: timestamp}, event_time: at}
  orders: {topic: orders, schema: {id: int64, at: timestamp}, table: id}
operators:
  it: {`+operator+`}
sinks:
  out: {from: it, topic: out}
`), catalog)
}

// The hint for a window over a table proposed a line that was not valid YAML.
func TestTableWindowHintWorks(t *testing.T) {
	_, err := parseOperator("from: orders, aggregate: {window: {tumbling: 1d}, compute: {n: count()}}")
	var errs spec.Errors
	if !errors.As(err, &errs) {
		t.Fatal(err)
	}
	_, proposed, _ := strings.Cut(errs[0].Hint, "for instance ")
	if _, err := parseOperator("from: orders, " + proposed); err != nil {
		t.Errorf("%s: %v", proposed, err)
	}
}

func TestHintsOfVerbs(t *testing.T) {
	for verb, want := range map[string]string{
		"aggregate: {compute: {p: p95(text)}}":             "convert it with float(...)",
		"aggregate: {compute: {p: p80(n)}}":                "write 'percentile(x, 80)'",
		"aggregate: {compute: {p: p999(n)}}":               "write 'percentile(x, 99.9)'",
		"aggregate: {compute: {p: 'percentile(n, 0.95)'}}": "did you mean 95? [percent]",
		"top: {rows: 1, order: n, window: {session: 1h}}":  "tumbling",
	} {
		g, err := parseOperator("from: clicks, " + verb)
		if err == nil {
			err = dsl.Lint(g)
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", verb, err, want)
		}
	}
}
