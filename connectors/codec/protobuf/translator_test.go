package protobuf

import (
	"fmt"
	"strings"
	"testing"
)

func TestColumns(t *testing.T) {
	for _, c := range []struct{ fields, sample, want string }{
		{"uint64 a = 1; optional float b = 2; E c = 3; enum E { Z = 0; }", "", "{a: int64, b: float64|null, c: string}"},
		{"uint64 a = 1;", "a: 18446744073709551615", "{a: string}"},
		{"N n = 1; repeated N l = 2; message N { bool b = 1; M m = 2; }", "", "{n: {b: bool|null, m: json|null}, l: [{b: bool, m: json|null}]}"},
		{"map<int32, bool> m = 1; google.protobuf.Struct s = 2; repeated bytes b = 3;", "", `{m: {"*": bool}, s: json|null, b: [bytes]}`},
		{"map<bool, bool> b = 1; map<string, N> n = 2; map<string, M> m = 3; message N { bool x = 1; }", "", `{b: json, n: {"*": {x: bool}}, m: {"*": json}}`},
		{"google.protobuf.Timestamp t = 1; google.protobuf.BoolValue b = 2;", "", "{t: timestamp(us)|null, b: bool|null}"},
		{"confluent.type.Decimal a = 1; confluent.type.Decimal b = 2;", "a {scale: 3}", "{a: decimal(3)|null, b: string|null}"},
		{`confluent.type.Decimal a = 1 [(confluent.field_meta) = {params: [{key: "scale", value: "4"}]}];`, "a {scale: 3}", "{a: decimal(4)|null}"},
	} {
		s := newTopic(t).add("message M {" + c.fields + "}")
		check(t, c, must(must(newTranslator(s)).Columns(framed(s, payload(s, "", c.sample))[5:])).String(), c.want)
	}
}

func TestColumnsAreBounded(t *testing.T) {
	var text strings.Builder
	for i := range 60 {
		fmt.Fprintf(&text, "message M%d { M%d a = 1; M%[2]d b = 2; }", i, i+1)
	}
	s := newTopic(t).add(text.String() + "message M60 {}")
	if n := len(must(must(newTranslator(s)).Columns(nil)).Columns); n > 2*maxExpanded {
		t.Errorf("%d columns", n)
	}
}

func TestJSONToPayloadAndBack(t *testing.T) {
	tr := must(newTranslator(newTopic(t).add(`message M { int64 order_id = 1; google.protobuf.Timestamp at = 2; confluent.type.Decimal d = 3;
		oneof o { bool x = 4; M y = 5; } google.protobuf.Value v = 6; }`)))
	for in, want := range map[string]string{
		`{"orderId": "5", "x": null, "v": null}`:                     `{"order_id":5,"v":null}`,
		`{"at": "2026-01-31T11:00:00.000000001+01:00", "d": -1.280}`: `{"order_id":0,"at":"2026-01-31T10:00:00.000000001Z","d":-1.280}`,
		`{"order_id": 1e3, "d": "12e2"}`:                             `{"order_id":1000,"d":1200}`,
		`{"order_id": 1.5}`:                                          `field order_id: "1.5" is no value of int64`,
		`{"order_id": 1, "orderId": 2}`:                              "two names",
		`{"x": true, "y": {}}`:                                       "both x and y",
		`{"y": {"at": 5}}`:                                           "field y.at: 5 is not a time",
		`[]`:                                                         "[] is not an object",
		`{} {}`:                                                      "text follows",
		strings.Repeat(`{"y":`, maxDepth) + "{}" + strings.Repeat("}", maxDepth): errDepth.Error(),
	} {
		got, err := tr.AppendPayload(nil, []byte(in))
		if err == nil {
			got, err = tr.AppendJSON(nil, got)
		}
		check(t, in, string(got)+text(err), want)
	}
}
