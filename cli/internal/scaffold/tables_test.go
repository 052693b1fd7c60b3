package scaffold

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/operators/columnar"
)

func TestTablesGetValidAndDistinctNames(t *testing.T) {
	schema, _ := columnar.NewSchema(columnar.Column{Name: "change", Type: columnar.Type{Kind: columnar.Int64}})
	var sources []*infer.Source
	for _, name := range []string{"orders", "Orders", "print_orders", "errors", "2026", "null", "订单"} {
		s, err := infer.Remote(t.Context(), "postgres", &connectors.Description{Name: name, Schema: schema, Key: []string{"change"}, Notes: []string{"a\nb"},
			Options: []connectors.Option{{Name: "url", Value: "postgres://127.0.0.1/shop"}, {Name: "table", Value: `"` + name + `"`}}})
		if err != nil {
			t.Fatal(err)
		}
		sources = append(sources, s)
	}
	if text, err := Tables("shop", sources); err != nil || strings.Count(text, "{from: renamed_") != len(sources) {
		t.Errorf("%v in\n%s", err, text)
	}
}
