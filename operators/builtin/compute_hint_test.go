package builtin

import (
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

// An expression around an aggregate, or as a key, was just "unknown".
func TestAggregatePointsToSet(t *testing.T) {
	schema := operatortest.Schema(t, "v: float64, at: timestamp")
	for want, config := range map[string]operatortest.Config{
		"compute avg(v), then apply round in an operator after this one: set: {m: 'round(m, 2)'}": {"compute": operatortest.Map{{"m", "round(avg(v), 2)"}}},
		"apply round with set in an operator after this one":                                      {"compute": operatortest.Map{{"m", "round(sum(v) / count())"}}},
		"before this one: set: {name: 'hour(at)'}":                                                {"compute": operatortest.Map{{"n", "count()"}}, "by": []string{"hour(at)"}},
	} {
		_, err := operatortest.Case{Spec: aggregateSpec, Config: config, Schema: schema}.TryPlan()
		checkFault(t, "aggregate", err, want)
	}
}
