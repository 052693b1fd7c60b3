package sql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators"
)

// A query that ends computes subtotals from groups, and a pipeline from rows. Their answers must be the same.
func TestSubtotalsEqualAggregatesOfRows(t *testing.T) {
	for calls, fromGroups := range map[string]bool{
		"count(*) / 2, count(pay) FILTER (WHERE id > 4), min(name), max(rank)":         true,
		"sum(pay) / 7, sum(pay::int) / 7, sum(pay::numeric(9, 2))":                     true,
		"count(*), sum(CASE id WHEN 1 THEN 1e17 WHEN 4 THEN -1e17 ELSE 1 END::float8)": false,
		"count(DISTINCT rank)": false,
		"avg(pay), count(*)":   false,
	} {
		for _, rest := range []string{
			"GROUP BY ROLLUP (team, boss)",
			"GROUP BY CUBE (team, boss % 2)",
			"WHERE id > 9 GROUP BY GROUPING SETS (team, (), ())",
		} {
			for _, setting := range []string{"", ", table: id"} {
				query, sources := "SELECT team, "+calls+" FROM staff "+rest, fmt.Sprintf(files, setting)
				g, err := planEnding(sources, query)
				if err != nil {
					t.Fatalf("%s: %v", query, err)
				}
				if got := hasSubtotal(g); got != fromGroups {
					t.Errorf("%s%s: subtotals from groups: %v, want %v", query, setting, got, fromGroups)
				}
				pipeline, err := plan(sources, query)
				if err != nil || hasSubtotal(pipeline) {
					t.Fatalf("%s%s: a pipeline must aggregate the rows; error: %v", query, setting, err)
				}
				if got, want := answerOf(t, g, nil), answerOf(t, pipeline, nil); !slices.Equal(got, want) {
					t.Errorf("%s%s:\ngot  %q\nwant %q", query, setting, got, want)
				}
			}
		}
	}
}

func hasSubtotal(g *dsl.Graph) bool {
	return slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return strings.Contains(n.Name, "subtotal") })
}

// planEnding is plan for a query at the prompt that ends.
func planEnding(sources, query string) (*dsl.Graph, error) {
	statement, err := syntax.Parse(query, nil)
	if err != nil {
		return nil, err
	}
	return dsl.ParseUpTo("p.yaml", []byte("pipeline: p\noptions: {state_partitions: 2}\nsources:"+sources+"\n"), dsl.Catalog{}, dsl.UpTo{
		From:   "q",
		SQL:    &sql.Prompt{Statement: statement, Now: time.Unix(1, 0)},
		Source: func(*dsl.Node) error { return nil },
		Then:   func(dsl.Edge, *operators.Table, bool) ([]*dsl.Node, error) { return nil, nil },
	})
}
