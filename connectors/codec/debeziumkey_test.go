package codec

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// TestDebeziumRecordKeys: a tombstone's key was read without its schema and deleted another row, and
// the rows of merged tables overwrote each other.
func TestDebeziumRecordKeys(t *testing.T) {
	wrapped := func(declaration, payload string) string {
		return `{"schema":{"type":"struct","fields":[{` + declaration + `,"field":"id"}]},"payload":` + payload + `}`
	}
	for _, test := range []struct {
		name, schema, key string
		records           [][2]string
		want              string
	}{
		{"a scale in the key's schema", "id: decimal(2)", "id",
			[][2]string{{wrapped(numeric(0), `{"id":"ZA=="}`)}, {wrapped(numeric(0), `{"id":"AQ=="}`)}, {wrapped(numeric(1), `{"id":"AQ=="}`)}},
			"- 100.00, - 1.00, - 0.10"},
		{"a unit in the key's schema", "id: timestamp(ms)", "id",
			[][2]string{{wrapped(logical("int64", "io.debezium.time.MicroTimestamp"), `{"id":1767225600000001}`)}},
			"- 1767225600000001"},
		{"a bare key with a schema", "id: decimal(2)", "id",
			[][2]string{{`{"schema":{` + numeric(0) + `},"payload":"ZA=="}`}},
			"- 100.00"},
		{"a schema in values alone", "id: decimal(2)", "id",
			[][2]string{{`{"id":"ZA=="}`, wrapped(numeric(0), `{"id":"ZA=="}`)}, {`{"id":"ZA=="}`}},
			"100.00, - 100.00"},
		{"a key in plain text", "id: string", "id", [][2]string{{`a b`}, {`"c"`}}, `- "a b", - "c"`},
		{"merged tables", "id: int64, shard: string", "id shard",
			[][2]string{
				{`{"id":1,"shard":"eu"}`, `{"before":null,"after":{"id":1},"op":"c"}`},
				{`{"id":1,"shard":"us"}`, `{"id":1}`},
				{`{"id":1,"shard":"eu"}`, `{"before":{"id":1},"after":null,"op":"d"}`},
				{`{"id":1,"shard":"us"}`},
			},
			`1 "eu", 1 "us", - 1 "eu", - 1 "us"`},
		{"no primary key", "id: int64", "id", [][2]string{{``, `{"before":{"id":1},"after":null,"op":"d"}`}, {}}, "- 1"},
	} {
		d := feedOf(t, test.schema, "", strings.Fields(test.key)...)
		for _, r := range test.records {
			var value []byte
			if r[1] != "" {
				value = []byte(r[1])
			}
			if err := d.DecodeRecord([]byte(r[0]), value); err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
		}
		if got := strings.Join(changesOf(d), ", "); got != test.want || Warning(d) != "" {
			t.Errorf("%s: %s with the warning %q, want %s", test.name, got, Warning(d), test.want)
		}
	}
}

// TestDebeziumKeyInAGap: on the day that clocks go forward, 02:30 and 03:30 were the same key.
func TestDebeziumKeyInAGap(t *testing.T) {
	for _, test := range []struct {
		zone, row string
		refused   bool
	}{
		{"Europe/Berlin", `{"at":1774751400000}`, true},
		{"Europe/Berlin", `{"at":"2026-03-29T02:30:00"}`, true},
		{"Europe/Berlin", `{"op":"d","before":{"at":1774751400000},"after":null}`, true},
		{"Europe/Berlin", `{"at":"2026-03-29T02:30:00Z"}`, false},
		{"Europe/Berlin", `{"other":1774751400000,"at":1774755000000}`, false},
		{"UTC", `{"at":1774751400000}`, false},
		{"America/Sao_Paulo", `{"at":17839}`, false}, // a day that began at 01:00
		{"America/Sao_Paulo", `{"at":"2018-11-04"}`, false},
		{"America/Sao_Paulo", `{"at":"2018-11-04T00:00:00"}`, true},
		{"Pacific/Apia", `{"at":"2011-12-30"}`, true}, // a day that was left out
	} {
		zone, err := calendar.Zone(test.zone)
		if err != nil {
			t.Fatal(err)
		}
		cfg := spec.Config{Values: map[string]spec.Value{"zone": {Zone: zone}}}
		d, err := newDebeziumDecoder(schemaOf(t, "at: timestamp(ms), other: timestamp(ms)|null"), nil, []string{"at"}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range []string{`{"at":1767225600000}`, `{"at":"2026-01-01T00:00:00"}`} {
			if err := d.Decode([]byte(row)); err != nil { // the next row can take its layout
				t.Fatal(err)
			}
			err := d.Decode([]byte(test.row))
			if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), "zone: UTC") {
				t.Errorf("%s in %s: %v", test.row, test.zone, err)
			}
		}
	}
}
