package codec

import (
	"strings"
	"testing"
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
