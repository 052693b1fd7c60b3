package queries

import (
	"strings"
	"testing"
)

func TestLightKinds(t *testing.T) {
	for text, want := range map[string]*lightKind{
		"SELECT 1":                            constantKind,
		"SELECT version(), $1::int":           constantKind,
		"SELECT (":                            constantKind,
		"SELECT * FROM generate_series(1, 9)": computedKind,
		"WITH totals AS (SELECT 1) SELECT * FROM totals":    computedKind,
		"SELECT * FROM PG_CLASS, information_schema.tables": catalogKind,
		"SELECT * FROM pg_catalog.pg_type WHERE oid = $1":   catalogKind,
		"SELECT * FROM pg_orders":                           nil,
		"SELECT * FROM totals":                              nil,
		"SELECT (SELECT count(*) FROM 'shop:totals')":       nil,
		"SELECT * FROM pg_class, pg_copy.totals":            nil,
		"SELECT 1" + strings.Repeat(" ", maxLightBytes):     nil,
	} {
		if got := lightKindOf(&Statement{SQL: text, Parameters: make([]Parameter, 1)}); got != want {
			t.Errorf("%.60s is of the kind %v, want %v", text, got, want)
		}
	}
}
