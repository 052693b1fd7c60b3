package scaffold

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/operators/columnar"
)

// `create` failed on a table with a column named change, which its stdout sink adds too.
func TestTableWithChangeColumn(t *testing.T) {
	number := columnar.Type{Kind: columnar.Int64}
	schema, err := columnar.NewSchema(columnar.Column{Name: "change", Type: number}, columnar.Column{Name: "change_", Type: number})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"change", "change_"} {
		table, err := infer.Remote(t.Context(), "postgres", &connectors.Description{Schema: schema, Key: []string{key},
			Options: []connectors.Option{{Name: "url", Value: "postgres://127.0.0.1/shop"}, {Name: "table", Value: "prices"}}})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []*infer.Source{table, {Topic: "prices", Format: "debezium", Key: table.Key, Columns: table.Columns}} {
			if text, err := Pipeline("prices", s); err != nil || !strings.Contains(text, "rename: {change: change__}") {
				t.Errorf("%v in\n%s", err, text)
			}
		}
	}
}
