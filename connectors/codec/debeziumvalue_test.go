package codec

import (
	"encoding/base64"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// valueInFeed reads the value of a column v in New York, with the given declaration as the feed's
// schema unless that is empty. It returns the value as JSON, or "!" and the error.
func valueInFeed(t *testing.T, column, declaration, value string, options map[string]spec.Value) string {
	t.Helper()
	zone, err := calendar.Zone("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	cfg := spec.Config{Values: map[string]spec.Value{"zone": {Zone: zone}}}
	for name, v := range options {
		cfg.Values[name] = v
	}
	schema := schemaOf(t, "id: int64, v: "+column)
	d, err := newDebeziumDecoder(schema, nil, []string{"id"}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	event := fmt.Sprintf(`{"before":null,"after":{"id":1,"v":%s},"source":{},"op":"u"}`, value)
	if declaration != "" {
		event = fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"struct","field":"after","fields":[{%s,"field":"v"}]}]},"payload":%s}`, declaration, event)
	}
	for range 2 { // the second by the layout of the first
		if err := d.Decode([]byte(event)); err != nil {
			return "!" + err.Error()
		}
	}
	b := d.Flush()
	if len(b.Unchanged) == 2 {
		return "unchanged"
	}
	if column == "float64" {
		return cell(b.Cols[1], 1)
	}
	row, err := newJSONEncoder(schema).Encode(nil, b, 1)
	if err != nil {
		return "!" + err.Error()
	}
	return string(row[len(`{"id":1,"v":`) : len(row)-1])
}

func logical(typ, name string) string { return fmt.Sprintf(`"type":%q,"name":%q`, typ, name) }

func numeric(scale int) string {
	return logical("bytes", "org.apache.kafka.connect.data.Decimal") + fmt.Sprintf(`,"parameters":{"scale":"%d"}`, scale)
}

// TestDebeziumValues: west of UTC a date was a day early, the size of a number overruled the feed's
// schema, and no type could read a wide numeric.
func TestDebeziumValues(t *testing.T) {
	date, millis, micros := logical("int32", "io.debezium.time.Date"), logical("int64", "io.debezium.time.Timestamp"), logical("int64", "io.debezium.time.MicroTimestamp")
	const last, first = `"9999-12-31T23:59:59.999999Z"`, `"0001-01-01T00:00:00Z"`
	for _, test := range []struct{ column, declaration, value, want string }{
		{"timestamp", date, `20513`, `"2026-03-01T05:00:00Z"`},
		{"timestamp", "", `20513`, `"2026-03-01T05:00:00Z"`},
		{"timestamp", "", `"2026-03-01Z"`, `"2026-03-01T05:00:00Z"`},
		{"timestamp", "", `1772359200000`, `"2026-03-01T15:00:00Z"`},
		{"timestamp", millis, `1000`, `"1970-01-01T05:00:01Z"`},
		{"timestamp", micros, `1000000`, `"1970-01-01T05:00:01Z"`},
		{"timestamp", millis, `1209600000`, `"1970-01-15T05:00:00Z"`},
		{"timestamp", "", `1209600000`, "!set time_format: epoch, and list the table's dates in dates"},
		{"timestamp", `"type":"int64"`, `1772359200000`, `"2026-03-01T10:00:00Z"`},
		{"timestamp", logical("string", "io.debezium.time.IsoTimestamp"), `"2026-03-01T10:00:00Z"`, `"2026-03-01T15:00:00Z"`},
		{"timestamp", logical("string", "io.debezium.time.ZonedTimestamp"), `"2026-03-01T10:00:00Z"`, `"2026-03-01T10:00:00Z"`},
		{"[timestamp]", `"type":"array","items":{` + micros + `}`, `[1000000]`, `["1970-01-01T05:00:01Z"]`},
		{"timestamp", date, `-622191234`, last},
		{"timestamp", "", `-2147472692`, last},
		{"timestamp", "", `-625821272`, first},
		{"timestamp", date, `-2147472691`, first},
		{"timestamp", date, `500000000`, "!out of range"},
		{"timestamp", micros, `9223372036825200000`, last},
		{"timestamp", "", `-9223372036832400`, first},
		{"timestamp", "", `"infinity"`, last},
		{"date", date, `20513`, `"2026-03-01"`},
		{"date", "", `-1`, `"1969-12-31"`},
		{"date", "", `"2026-03-01Z"`, `"2026-03-01"`},
		{"date", "", `-2147472692`, `"9999-12-31"`},
		{"date", "", `1772359200000`, "!years 1 to 9999"},
		{"date", millis, `1000`, "!time of day"},
		{"date", `"type":"int32"`, `20260301`, `"2026-03-01"`},
		{"[date]", `"type":"array","items":{` + date + `}`, `[1]`, `["1970-01-02"]`},

		{"decimal(2)", numeric(18), `"AK1468WsYgAA"`, "12.50"},
		{"float64", numeric(18), `"AK1468WsYgAA"`, "12.5"},
		{"string", numeric(18), `"8h9JTFicAAA="`, `"-1.000000000000000000"`},
		{"int64", numeric(18), `"8h9JTFicAAA="`, "-1"},
		{"int64", numeric(2), `"BOI="`, "!has a fraction"},
		{"int64", numeric(-2), `"ew=="`, "12300"},
		{"int64", "", `"BOI="`, "!only the database knows its scale"},
		{"[decimal(3)|null]", `"type":"array","items":{` + numeric(2) + `}`, `["AJY=",null]`, "[1.500,null]"},
		{"float64", "", `{"scale":20,"value":"Ac6Xyg8hBVVV"}`, "0.3333333333333333"},
		{"decimal(2)", "", `{"scale":20,"value":"Ac6Xyg8hBVVV"}`, "!has more than 2 digits after the decimal point"},
		{"decimal(2)", "", `{"scale":2}`, "!is not a decimal"},
		{"float64", "", `"NaN"`, "NaN"},
		{"float64", `"type":"string"`, `"NEGATIVE_INFINITY"`, "-Inf"},
		{"decimal(2)", `"type":"string"`, `"NAN"`, "!only a float64 can hold it"},

		{"string", "", `"__debezium_unavailable_value"`, "unchanged"},
		{"json", "", `"__debezium_unavailable_value"`, "unchanged"},
		{"json", "", `"{\"__debezium_unavailable_value\":\"__debezium_unavailable_value\"}"`, "unchanged"},
		{"decimal(2)", `"type":"string"`, `"__debezium_unavailable_value"`, "unchanged"},
		{"bytes", "", `"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`, "unchanged"},
		{"[string]", "", `[ "__debezium_unavailable_value" ]`, "unchanged"},
		{"[string]", "", `["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`, "unchanged"},
		{"[timestamp]", "", strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ", "), "unchanged"},
		{"[string]", "", `["__debezium_unavailable_value","b"]`, `["__debezium_unavailable_value","b"]`},
		{"string", "", `"__debezium_unavailable_value "`, `"__debezium_unavailable_value "`},
	} {
		got := valueInFeed(t, test.column, test.declaration, test.value, nil)
		if want, bad := strings.CutPrefix(test.want, "!"); got != test.want && !(bad && got[0] == '!' && strings.Contains(got, want)) {
			t.Errorf("%s as %s, declared {%s}: %s, want %s", test.value, test.column, test.declaration, got, test.want)
		}
	}
}

// TestDebeziumTimeOptions: without a schema, options say what the size of a number cannot.
func TestDebeziumTimeOptions(t *testing.T) {
	for _, test := range []struct {
		option      string
		is          spec.Value
		value, want string
	}{
		{"dates", spec.Value{Set: true}, `1000`, `"1970-01-01T05:00:01Z"`},
		{"dates", spec.Value{Set: true, Names: []spec.Value{{Text: "v"}}}, `1000`, `"1972-09-27T04:00:00Z"`},
		{"time_format", spec.Value{Text: "epoch"}, `1209600000`, `"1970-01-15T05:00:00Z"`},
		{"time_format", spec.Value{Text: "02.01.2006"}, `"01.03.2026"`, `"2026-03-01T05:00:00Z"`},
	} {
		if got := valueInFeed(t, "timestamp", "", test.value, map[string]spec.Value{test.option: test.is}); got != test.want {
			t.Errorf("%s with %s: %s, want %s", test.value, test.option, got, test.want)
		}
	}
}

// TestUnscaledAgainstPackageBig spells random decimals of many widths.
func TestUnscaledAgainstPackageBig(t *testing.T) {
	rng := random(t)
	for range testseed.Size(100, 500) {
		raw, scale := make([]byte, 1+rng.IntN(24)), rng.IntN(40)
		for i := range raw {
			raw[i] = []byte{0, 0x80, 0xff, byte(rng.Uint32())}[rng.IntN(4)]
		}
		n := new(big.Int).SetBytes(raw)
		if raw[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
		}
		want := new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)).FloatString(scale)
		if got := valueInFeed(t, "string", numeric(scale), `"`+base64.StdEncoding.EncodeToString(raw)+`"`, nil); got != `"`+want+`"` {
			t.Fatalf("%x at scale %d is %s, want %s", raw, scale, got, want)
		}
	}
}

// TestDebeziumWarnsOfDigitsAsBase64: "1200" became -2659020 in silence.
func TestDebeziumWarnsOfDigitsAsBase64(t *testing.T) {
	for values, warns := range map[string]bool{"1200 1300": true, "BOI= 1200": false} {
		d := feedOf(t, "id: int64, yen: decimal(0)", "base64", "id")
		for v := range strings.FieldsSeq(values) {
			if err := d.Decode(fmt.Appendf(nil, `{"id":1,"yen":%q}`, v)); err != nil {
				t.Fatal(err)
			}
		}
		if w := Warning(d); strings.Contains(w, "decimals: number") != warns {
			t.Errorf("%s: warning %q", values, w)
		}
	}
}
