package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// TestCountOfACondition: count(status >= 500) counted every row, so an error rate was 100 %.
func TestCountOfACondition(t *testing.T) {
	for call, want := range map[string]string{
		"count(price > 1)":                    "write (count() where price > 1) for the rows where it is true, or count(int(price > 1))",
		"100 * count(price in [1]) / count()": "count() where price in [1]",
		"count(paid)":                         "",
		"count(not paid) where price > 1":     "count() where (not paid) and (price > 1)",
		"count() where price > 1":             "",
		"count(int(price > 1))":               "",
		"count(price > 1 ? true : nil)":       "",
		"count(price)":                        "",
		"sum(count([price, 2], # > 1))":       "",
	} {
		_, err := dsl.Parse("p.yaml", []byte(`{pipeline: p, sources: {s: {topic: s, schema: {price: int64, paid: bool|null}}},
  operators: {a: {from: s, aggregate: {compute: {n: '`+call+`'}}}}, sinks: {o: {from: a, topic: o}}}`), catalog)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", call, err, want)
		}
	}
}
