package infer

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// create gave up on a topic with a numeric(38,18), and declared a scale of 30 as Base64 text.
func TestTypesOfChanges(t *testing.T) {
	numeric := func(precision, scale int) string {
		return fmt.Sprintf(`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"%d","connect.decimal.precision":"%d"}`, scale, precision)
	}
	for _, c := range []struct{ declaration, values, want, note string }{
		{numeric(20, 2), `"BOI="`, "decimal(2)", ""},
		{numeric(38, 18), `"AK1468WsYgAA"`, "decimal(6)", "the database allows more digits"},
		{numeric(65, 30), `"Ac6Xyg8hBVVV"`, "float64", "too many digits"},
		{"", `{"scale":20,"value":"Ac6Xyg8hBVVV"}`, "float64", "too many digits"},
		{"", `{"scale":1,"value":"ATU="}`, "decimal(6)", "the database allows more digits"},
		{`"type":"double"`, `"NaN"`, "float64", ""},
		{"", `1.5 "NaN"`, "float64", ""},
		{`"type":"int32","optional":true`, `null`, "int32|null", ""},
		{`"type":"int32","name":"io.debezium.time.Date"`, `20513`, "date", ""},
		{"", `"2026-03-01Z"`, "date", ""},
		{"", `"infinity" "2026-03-01T10:00:00Z"`, "timestamp(ms)", ""},
		{"", `9223372036825200000 1772359200000000`, "timestamp(us)", ""},
		{"", `"2026" "2027"`, "string", ""},
	} {
		var text strings.Builder
		for value := range strings.FieldsSeq(c.values) {
			event := fmt.Sprintf(`{"before":null,"after":{"id":1,"at":%s},"op":"c"}`, value)
			if c.declaration != "" {
				event = fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"field":"after","fields":[{%s,"field":"at"}]}]},"payload":%s}`, c.declaration, event)
			}
			text.WriteString(event + "\n")
		}
		s, err := guessText(t, "changes", text.String())
		expect(t, s, err, "at: "+c.want+" table:", cmp.Or(c.note, "primary key"))
		if s.Failed > 0 {
			t.Errorf("%s: %v", c.values, s.Notes())
		}
	}
}
