package codec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

// feedOf makes a decoder of changes of a table that is known by key.
func feedOf(t testing.TB, schema, decimals string, key ...string) ChangeDecoder {
	t.Helper()
	f, _ := Lookup("debezium")
	cfg := spec.Config{Values: map[string]spec.Value{"decimals": {Text: decimals}}}
	d, err := f.NewChanges(schemaOf(t, schema), nil, key, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// changesOf is the rows since the last Flush, those that are deleted with a minus in front, and
// with the columns that are unchanged.
func changesOf(d Decoder) []string {
	b := d.Flush()
	rows := rowsOf(b)
	for i := range rows {
		if b.Back[i] {
			rows[i] = "- " + rows[i]
		}
		for _, cell := range b.Unchanged.Of(int32(i)) {
			rows[i] += " keeps " + b.Schema.Columns[cell.Column].Name
		}
	}
	return rows
}

// TestDebeziumChanges reads what connectors write of one table. A value that begins with a key in
// brackets has that as its record's key.
func TestDebeziumChanges(t *testing.T) {
	const (
		schema = "id: int64, name: string, price: decimal(2)|null"
		source = `"source":{"version":"3.0.8.Final","connector":"postgresql","name":"shop","ts_ms":1767225600123,"snapshot":"false","db":"shop","schema":"public","table":"articles","txId":801,"lsn":34520480},"transaction":null`
		row    = `{"id":7,"name":"Desk lamp","price":"DBg="}`
		wire   = `{"schema":{"type":"struct","fields":[{"type":"struct","optional":true,"field":"before","fields":[]},{"type":"struct","optional":true,"field":"after","fields":[{"type":"int64","optional":false,"field":"id"},{"type":"string","optional":false,"field":"name"},{"type":"bytes","optional":true,"name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"3","connect.decimal.precision":"10"},"field":"price"}]}],"optional":false,"name":"shop.public.articles.Envelope"},"payload":`
	)
	for _, test := range []struct{ name, value, want string }{
		{"an insert", `{"before":null,"after":` + row + `,` + source + `,"op":"c","ts_ms":1767225600456}`, `7 "Desk lamp" 30.96`},
		{"a snapshot's row", `{"before":null,"after":` + row + `,` + source + `,"op":"r","ts_ms":1767225600456}`, `7 "Desk lamp" 30.96`},
		{"an update", `{"before":{"id":7,"name":"Lamp","price":null},"after":` + row + `,` + source + `,"op":"u"}`, `7 "Desk lamp" 30.96`},
		{"in another order", `{"op":"u","after":` + row + `,"source":{}}`, `7 "Desk lamp" 30.96`},
		{"a delete", `{"before":` + row + `,"after":null,` + source + `,"op":"d"}`, `- 7 null null`},
		{"a delete with the key alone", `{"before":{"id":7},"after":null,` + source + `,"op":"d"}`, `- 7 null null`},
		{"a delete without the row", `[{"id":7}]{"before":null,"after":null,` + source + `,"op":"d"}`, `- 7 null null`},
		{"more digits than declared", wire + `{"before":null,"after":` + row + `,` + source + `,"op":"c"}}`, `error: field price: "3.096" has more than 2 digits after the decimal point`},
		{"a scale of the database's own", wire + `{"before":null,"after":{"id":7,"name":"Desk lamp","price":"eOY="},` + source + `,"op":"c"}}`, `7 "Desk lamp" 30.95`},
		{"a tombstone", `[{"id":7}]`, `- 7 null null`},
		{"a tombstone with schemas", `[{"schema":{"type":"struct"},"payload":{"id":7}}]`, `- 7 null null`},
		{"a tombstone by a plain key", `[7]`, `- 7 null null`},
		{"a tombstone in words", `[{"id":7}]{"schema":null,"payload":null}`, `- 7 null null`},
		{"a tombstone that names no row", `[]`, ``},
		{"a row alone", row, `7 "Desk lamp" 30.96`},
		{"a row that is marked", `{"id":7,"name":"Desk lamp","price":null,"__deleted":"false"}`, `7 "Desk lamp" null`},
		{"a deleted row", `{"id":7,"name":"Desk lamp","price":"DBg=","__deleted":"true"}`, `- 7 null null`},
		{"a deleted row's key", `{"id":7,"name":null,"price":null,"__deleted":"true"}`, `- 7 null null`},
		{"a row whose first column is source", `{"source":"web","id":7,"name":"x","op":"c"}`, `7 "x" null`},
		{"a row that resembles a delete", `{"source":"web","op":"d","before":null,"after":"y","id":7,"name":"x"}`, `7 "x" null`},
		{"an event with a field of a transformation", `{"before":null,"after":` + row + `,` + source + `,"op":"c","name":"eu"}`, `7 "Desk lamp" 30.96`},
		{"an event without a row", `{"before":null,"after":null,` + source + `,"op":"c"}`, `error: the event has no row after the change (after)`},
		{"an update of the key", `{"before":{"id":6,"name":"x"},"after":` + row + `,"op":"u"}`, "7 \"Desk lamp\" 30.96\n- 6 null null"},
		{"an update from a bad key", `{"before":{"id":"x"},"after":` + row + `,"op":"u"}`, `error: field id`},
		{"a row without its key", `{"name":"x"}`, `error: field id of the table's key is null or missing`},
		{"a key in another spelling", `{"ID":7,"name":"x"}`, `error: field id is missing; is it ID?`},
		{"a document", `[{"_id":"7"}]{"before":null,"after":"{}",` + source + `,"op":"c"}`, `error: the event holds a document as text, as the connector for MongoDB`},
		{"Avro", "[\x00\x00\x00\x00\x01\x0e]\x00\x00\x00\x00\x02\x0e", `error: the value begins with the id of a schema in a registry`},
		{"merged tables", `[{"id":7,"__dbz__physicalTableIdentifier":"eu"}]` + row, `error: the table's primary key is id, __dbz__physicalTableIdentifier, not id; add __dbz__physicalTableIdentifier to the schema`},
		{"a tombstone of merged tables", `[{"id":7,"__dbz__physicalTableIdentifier":"eu"}]`, `error: the table's primary key is id, __dbz`},
		{"a truncated table", `{"before":null,"after":null,` + source + `,"op":"t"}`, `error: the table was emptied in the database (op t)`},
		{"a message", `{` + source + `,"op":"m","message":{"prefix":"x"}}`, `error: op is not c, u, d or r`},
		{"another key", `[{"sku":"a"}]{"before":null,"after":` + row + `,"op":"c"}`, `error: the table's primary key is sku, not id; add sku to the schema, set table: {key: [sku]}`},
		{"more keys", `[{"id":7,"shop":2}]{"before":null,"after":` + row + `,"op":"c"}`, `error: the table's primary key is id, shop, not id`},
		{"a delete without its key", `{"before":{"id":null,"name":"x"},"after":null,"op":"d"}`, `error: the row's delete has no id; the table's key has to be the primary key`},
		{"a wrong type", `{"before":null,"after":{"id":"x","name":"y"},"op":"c"}`, `error: field id: "x" is not an int64`},
		{"a decimal as text", `{"before":null,"after":{"id":7,"name":"y","price":"30.96"},"op":"c"}`, `error: field price: "30.96" is not a decimal in Base64; if the connector`},
		{"a decimal as a number", `{"before":null,"after":{"id":7,"name":"y","price":30.96},"op":"c"}`, `7 "y" 30.96`},
		{"a decimal without a fixed scale", `{"before":null,"after":{"id":7,"name":"y","price":{"scale":1,"value":"ATU="}},"op":"c"}`, `7 "y" 30.90`},
		{"a value that was not sent", `{"before":null,"after":{"id":7,"name":"__debezium_unavailable_value"},"op":"u"}`, `7 null null keeps name`},
		{"an event cut off", `{"before":null,"after":` + row + `,"op":"c"`, `error: byte`},
		{"no object", `[7]"x"`, `error: byte 0: not a JSON object`},
		{"nothing", ` `, `error: the value is empty`},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := feedOf(t, schema, "", "id")
			for range 3 { // the second and the third time by the layouts of the first
				key, value := []byte(nil), []byte(test.value)
				if strings.HasPrefix(test.value, "[") {
					k, v, _ := strings.Cut(test.value[1:], "]")
					if key, value = []byte(k), nil; v != "" {
						value = []byte(v)
					}
				}
				got := ""
				if err := d.DecodeRecord(key, value); err != nil {
					got = "error: " + err.Error()
				}
				got += strings.Join(changesOf(d), "\n")
				if got != test.want && (test.want == "" || !strings.HasPrefix(test.want, "error") || !strings.HasPrefix(got, test.want)) {
					t.Errorf("got  %s\nwant %s", got, test.want)
				}
			}
		})
	}
}

// TestDebeziumTypes reads values as the connectors for PostgreSQL and MySQL write them, without
// the feed's schema and with it.
func TestDebeziumTypes(t *testing.T) {
	for _, test := range []struct{ column, decimals, value, wire, want string }{
		{"timestamp", "", `20454`, `"type":"int32","name":"io.debezium.time.Date"`, "1767225600000000"},
		{"timestamp", "", `-25567`, `"type":"int32","name":"io.debezium.time.Date"`, "-2208988800000000"},
		{"timestamp", "", `2932896`, `"type":"int32","name":"org.apache.kafka.connect.data.Date"`, "253402214400000000"},
		{"timestamp", "", `1767225600123`, `"type":"int64","name":"io.debezium.time.Timestamp"`, "1767225600123000"},
		{"timestamp(us)", "", `1767225600123456`, `"type":"int64","name":"io.debezium.time.MicroTimestamp"`, "1767225600123456"},
		{"timestamp(ns)", "", `1767225600123456789`, `"type":"int64","name":"io.debezium.time.NanoTimestamp"`, "1767225600123456"},
		{"timestamp", "", `199110250815`, `"type":"int64","name":"io.debezium.time.Timestamp"`, "199110250815000"}, // no date with the minute
		{"timestamp", "", `"2026-01-01T00:00:00.123456Z"`, `"type":"string","name":"io.debezium.time.ZonedTimestamp"`, "1767225600123456"},
		{"timestamp", "", `"2026-01-01Z"`, `"type":"string","name":"io.debezium.time.IsoDate"`, "1767225600000000"},
		{"timestamp|null", "", `null`, `"type":"int64","name":"io.debezium.time.Timestamp"`, "null"},
		{"decimal(2)", "", `"DBg="`, `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, "30.96"},
		{"decimal(2)", "", `"8+g="`, `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, "-30.96"},
		{"decimal(0)", "", `"Dnw="`, `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}`, "3708"},
		{"decimal(2)", "number", `"30.96"`, `"type":"string"`, "30.96"},
		{"decimal(2)", "number", `"1234"`, `"type":"string"`, "1234.00"},
		{"decimal(2)", "number", `30.96`, `"type":"double"`, "30.96"},
		{"float64", "", `30.96`, `"type":"double"`, "30.96"},
		{"bool", "", `1`, `"type":"int16"`, "true"},
		{"bool", "", `false`, `"type":"boolean"`, "false"},
		{"bytes", "", `"AQI="`, `"type":"bytes"`, "0102"},
		{"json", "", `"{\"size\": [1, 2]}"`, `"type":"string","name":"io.debezium.data.Json"`, `"{\"size\": [1, 2]}"`},
		{"json", "", `["red","green"]`, `"type":"array"`, `"[\"red\",\"green\"]"`},
		{"string", "", `"6a0c…"`, `"type":"string","name":"io.debezium.data.Uuid"`, `"6a0c…"`},
	} {
		event := fmt.Sprintf(`{"before":null,"after":{"id":1,"v":%s},"source":{},"op":"c"}`, test.value)
		withSchema := fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"struct","field":"after","fields":[{"type":"int64","field":"id"},{%s,"field":"v"}]}]},"payload":%s}`, test.wire, event)
		d := feedOf(t, "id: int64, v: "+test.column, test.decimals, "id")
		for _, value := range []string{event, event, withSchema, withSchema, event} {
			if err := d.Decode([]byte(value)); err != nil {
				t.Errorf("%s: %s: %v", test.column, value, err)
			}
		}
		for _, got := range changesOf(d) {
			if got != "1 "+test.want {
				t.Errorf("%s of %s is %s, want %s", test.column, test.value, got, test.want)
			}
		}
		if w := Warning(d); w != "" {
			t.Errorf("%s of %s: warning %q", test.column, test.value, w)
		}
	}
}

// TestDebeziumSchemaWins: with its schema a feed tells the unit of times and how decimals are
// written, whatever the pipeline says.
func TestDebeziumSchemaWins(t *testing.T) {
	d := feedOf(t, "id: int64, at: timestamp, price: decimal(2)", "", "id")
	const value = `{"schema":{"type":"struct","fields":[{"type":"int64","field":"id"},{"type":"int64","name":"io.debezium.time.MicroTimestamp","field":"at"},{"type":"string","field":"price"}]},` +
		`"payload":{"id":7,"at":1767225600123456,"price":"1234"}}`
	for range 2 {
		if err := d.Decode([]byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range changesOf(d) {
		if row != "7 1767225600123456 1234.00" {
			t.Errorf("got %s", row)
		}
	}
}

// TestDebeziumEventColumns: what an event says of itself has the names that it has in rows alone.
func TestDebeziumEventColumns(t *testing.T) {
	d := feedOf(t, "id: int64, __op: string|null, __source_ts_ms: timestamp|null, __table: string|null, note: string", "", "id")
	for _, value := range []string{
		`{"before":null,"after":{"id":1,"note":"a"},"source":{"ts_ms":1767225600000,"table":"t"},"op":"c","ts_ms":1}`,
		`{"before":{"id":1,"note":"a"},"after":null,"source":{"ts_ms":1767225600001,"table":"t"},"op":"d","ts_ms":1}`,
		`{"id":1,"note":"a","__deleted":"false","__op":"u","__source_ts_ms":1767225600002,"__table":"t"}`,
		`{"id":1,"note":"a","__deleted":"true","__op":"d","__source_ts_ms":1767225600003,"__table":"t"}`,
	} {
		if err := d.Decode([]byte(value)); err != nil {
			t.Errorf("%s: %v", value, err)
		}
	}
	want := `1 "c" 1767225600000000 "t" "a"
- 1 "d" 1767225600001000 "t" null
1 "u" 1767225600002000 "t" "a"
- 1 "d" 1767225600003000 "t" null`
	if got := strings.Join(changesOf(d), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// FuzzDebezium: a value is read the same whatever was read before it, and leaves every column
// equally long.
func FuzzDebezium(f *testing.F) {
	for _, value := range []string{
		`{"before":null,"after":{"id":7,"name":"x","price":"DBg="},"source":{"ts_ms":1767225600123},"op":"c","ts_ms":1767225600456}`,
		`{"before":{"id":7},"after":null,"source":{},"op":"d"}`,
		`{"id":7,"name":"x","price":{"scale":1,"value":"ATU="},"__deleted":"true"}`,
		`{"schema":{"type":"struct","fields":[{"field":"after","fields":[{"field":"at","name":"io.debezium.time.MicroTimestamp"}]}]},"payload":{"after":{"id":7,"at":1767225600123456},"op":"u"}}`,
		`{"schema":null,"payload":null}`, `null`, ``,
	} {
		f.Add([]byte(`{"id":7}`), []byte(value))
	}
	const schema = "id: int64, name: string|null, price: decimal(2)|null, at: timestamp|null, doc: json|null, on: bool|null, size: {w: float64|null}, tags: [string], __source_ts_ms: timestamp|null"
	read := func(d ChangeDecoder, key, value []byte) string {
		err := d.DecodeRecord(key, value)
		rows := changesOf(d)
		if err != nil && len(rows) > 0 {
			f.Fatalf("%s: rows %q and an error, %v", value, rows, err)
		}
		return fmt.Sprint(rows, err != nil) // messages may tell of other rows
	}
	newFeed := func(t testing.TB) ChangeDecoder {
		return feedOf(t, schema, "", "id")
	}
	used := newFeed(f)
	f.Fuzz(func(t *testing.T, key, value []byte) {
		fresh := newFeed(t)
		want := read(fresh, key, value)
		for _, d := range []ChangeDecoder{fresh, used} {
			if got := read(d, key, value); got != want {
				t.Errorf("key %q, value %q: got %s, want %s", key, value, got, want)
			}
		}
	})
}

// TestDebeziumFaults: a feed of changes is a table, and says so.
func TestDebeziumFaults(t *testing.T) {
	f, _ := Lookup("debezium")
	for _, test := range []struct {
		schema string
		key    []string
		want   string
	}{
		{"id: int64", nil, "format debezium reads a table's changes, but the source is not declared as a table; add table: {key: id}, with the primary key"},
		{"id: int64, __deleted: bool", []string{"id"}, "__deleted marks deleted rows, which a table does not contain; leave it out of the schema"},
		{"id: int64, __table: string, __source_table: string", []string{"id"}, `column "source.table" appears twice`},
	} {
		_, err := f.NewChanges(schemaOf(t, test.schema), nil, test.key, spec.Config{})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.schema, err, test.want)
		}
	}
}

// wideEvent is an update as a connector writes it with its schema, and about as large as most.
func wideEvent(id int, schema bool) []byte {
	row := fmt.Sprintf(`{"id":%d,"name":"Desk lamp","price":"DBg=","stock":%d,"changed":"2026-01-01T00:00:00.123456Z"}`, id, id%50)
	event := fmt.Sprintf(`{"before":null,"after":%s,"source":{"version":"3.0.8.Final","connector":"postgresql","name":"shop","ts_ms":1767225600123,"snapshot":"false","db":"shop","sequence":"[\"34520480\",\"34520736\"]","schema":"public","table":"articles","txId":%d,"lsn":%d,"xmin":null},"transaction":null,"op":"u","ts_ms":1767225600456}`, row, 800+id, 34520480+id)
	if !schema {
		return []byte(event)
	}
	fields := `{"type":"int64","optional":false,"field":"id"},{"type":"string","optional":false,"field":"name"},{"type":"bytes","optional":true,"name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"2"},"field":"price"},{"type":"int64","optional":false,"field":"stock"},{"type":"string","optional":false,"name":"io.debezium.time.ZonedTimestamp","version":1,"field":"changed"}`
	return fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"type":"struct","fields":[%[1]s],"optional":true,"name":"shop.public.articles.Value","field":"before"},{"type":"struct","fields":[%[1]s],"optional":true,"name":"shop.public.articles.Value","field":"after"}],"optional":false,"name":"shop.public.articles.Envelope"},"payload":%s}`, fields, event)
}

const wideColumns = "id: int64, name: string, price: decimal(2), stock: int64, changed: timestamp, __source_ts_ms: timestamp"

// TestDebeziumAllocatesPerBatch: a record costs no memory of its own.
func TestDebeziumAllocatesPerBatch(t *testing.T) {
	for _, schema := range []bool{false, true} {
		d := feedOf(t, wideColumns, "", "id")
		var values [][]byte
		for i := range 1000 {
			values = append(values, wideEvent(i, schema))
		}
		key := []byte(`{"id":7}`)
		batch := func() {
			for i, value := range values {
				if i%10 == 9 {
					value = nil
				}
				if err := d.DecodeRecord(key, value); err != nil {
					t.Fatal(err)
				}
			}
			d.Flush()
		}
		if n := testing.AllocsPerRun(5, batch); n > 200 {
			t.Errorf("schema %v: %v allocations for %d records", schema, n, len(values))
		}
	}
}

func BenchmarkDebeziumDecode(b *testing.B) {
	for _, schema := range []bool{false, true} {
		b.Run(fmt.Sprintf("schema=%v", schema), func(b *testing.B) {
			d := feedOf(b, wideColumns, "", "id")
			values := make([][]byte, 4096)
			for i := range values {
				values[i] = wideEvent(i, schema)
			}
			b.SetBytes(int64(len(values[0])))
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if err := d.DecodeRecord(nil, values[i%len(values)]); err != nil {
					b.Fatal(err)
				}
				if i%len(values) == 0 {
					d.Flush()
				}
			}
		})
	}
}

// TestDebeziumFailsMisspeltFlattenedRows: a misspelt column of flattened rows was null without a warning.
func TestDebeziumFailsMisspeltFlattenedRows(t *testing.T) {
	for row, fails := range map[string]bool{
		`{"id":7,"Name":"x"}`:                 true,
		`{"id":7,"name":"x"}`:                 false,
		`{"id":7,"name":"x","deleted":false}`: false,
	} {
		d := feedOf(t, "id: int64, name: string|null", "base64", "id")
		if err := d.Decode([]byte(row)); (err != nil) != fails || Warning(d) != "" {
			t.Errorf("%s: got %v, and the warning %q", row, err, Warning(d))
		}
	}
}
