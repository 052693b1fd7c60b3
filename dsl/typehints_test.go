package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// Earlier releases gave some columns other types, and accepted these files. Each hint must lead to a valid file.
func TestHintsForFormerTypes(t *testing.T) {
	const head = `pipeline: p
sources:
  a: {topic: a, event_time: {field: at, out_of_order: 0s}, schema: {at: timestamp, id: int64, s: string, price: decimal(2), fine: decimal(16), f: float64}}
sinks: {out: {from: last, topic: out}}
operators:
`
	const firstRows = "  x: {sql: {expire: 1d, query: 'SELECT s, id FROM a QUALIFY row_number() OVER (PARTITION BY s ORDER BY at) = 1'}}\n"
	for _, c := range []struct{ operators, was, hint, edited string }{
		{"  x: {from: a, map: {v: '%s'}}\n  y: {from: a, map: {v: f}}\n  last: {from: [x, y], filter: v > 0}",
			"price * (1 + 0.15)", "float(...)", "float(price * (1 + 0.15))"},
		{"  x: {from: a, set: {v: price * (1 + 0.15)}}\n  last: {from: x, map: {v: '%s'}}",
			"v * fine", "decimal(a * b * c, 2)", "decimal(v * fine, 2)"},
		{"  last: {sql: 'SELECT s, repeat(s, %s) FROM a GROUP BY 1'}",
			"sum(id) / 100", "div(a, b)", "div(sum(id), 100)"},
		{"  x: {sql: 'SELECT s, sum(id) / 100 AS h FROM a GROUP BY 1'}\n  last: {from: x, set: {v: '%s'}}",
			"idiv(h, 2)", "int(...)", "idiv(int(h), 2)"},
		{firstRows + "  y: {from: x, %s}\n  last: {from: y, changes: {}}",
			"filter: id > 0", "the table operator", "table: {key: s}"},
	} {
		parse := func(text string) error {
			_, err := dsl.Parse("p.yaml", []byte(head+fmt.Sprintf(c.operators, text)), dsl.Catalog{})
			return err
		}
		if err := parse(c.was); err == nil || !strings.Contains(err.Error(), c.hint) {
			t.Errorf("%s: got %v, want the hint %s", c.was, err, c.hint)
		}
		if err := parse(c.edited); err != nil {
			t.Errorf("%s: %v", c.edited, err)
		}
	}
}
