package postgres

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/connectors/internal/pg"
)

func TestParseBound(t *testing.T) {
	for _, c := range []struct {
		typ  uint32
		text string
		want *bound
	}{
		{pg.Int4, "FOR VALUES FROM ('-5') TO (10)", &bound{From: "-5", To: "10"}},
		{pg.Timestamptz, "FOR VALUES FROM (MINVALUE) TO ('2026-03-01 00:00:00+00')", &bound{To: "2026-03-01 00:00:00+00"}},
		{pg.Text, "FOR VALUES IN ('it''s', 'a, b)', '', 'NULL')", &bound{Values: []string{"it's", "a, b)", "", "NULL"}}},
		{pg.Int8, "FOR VALUES IN (1, '-2')", &bound{Values: []string{"1", "-2"}}},
		{pg.Text, "FOR VALUES FROM ('a') TO ('b')", nil},
		{pg.Numeric, "FOR VALUES IN (1.0)", nil},
		{pg.Int4, "FOR VALUES IN (1, NULL)", nil},
		{pg.Int4, "FOR VALUES WITH (modulus 2, remainder 0)", nil},
		{pg.Int4, "DEFAULT", nil},
	} {
		if got, ok := parseBound(pg.Column{Type: c.typ}, c.text); ok != (c.want != nil) || ok && !reflect.DeepEqual(got, *c.want) {
			t.Errorf("%s: got %+v, %v", c.text, got, ok)
		}
	}
}
