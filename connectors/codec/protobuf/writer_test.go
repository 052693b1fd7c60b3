package protobuf

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
)

// The bytes must be the library's, or equal keys would go to different partitions.
func TestWritingAnExistingVersion(t *testing.T) {
	const (
		decimal = "confluent.type.Decimal a = 1;"
		enum    = "E a = 1; enum E { Z = 0; X = 1; }"
		oneof   = "oneof o { int32 a = 1; bool b = 2; }"
	)
	long := strings.Repeat("x", 20000)
	for _, c := range []struct{ fields, columns, row, want, fault string }{
		{"string b = 2; sint32 a = 1; bool unset = 3;", "b: string, a: int64", `"a": -1, "b": "x"`, `a: -1 b: "x"`, ""},
		{"fixed32 a = 1; string b = 2; optional int32 c = 3;", "a: int64, b: string, c: int64", `"a": 0, "b": "", "c": 0`, "c: 0", ""},
		{"double a = 1; string b = 2;", "a: float64, b: string", `"a": -0.0, "b": "\u0000"`, `a: -0.0 b: "\0"`, ""},
		{"M a = 1; string b = 2000;", "a: {b: string}", `"a": {"b": "` + long + `"}`, `a {b: "` + long + `"}`, ""},
		{"int32 a = 1;", "a: int64", `"a": 2147483648`, "", "field a: 2147483648 is out of range for int32"},
		{"uint64 a = 1;", "a: int64", `"a": -1`, "", "out of range for uint64"},
		{"uint64 a = 1;", "a: string", `"a": "18446744073709551615"`, "a: 18446744073709551615", ""},
		{"float a = 1;", "a: float64", `"a": 0.1`, "a: 0.1", ""},
		{"float a = 1;", "a: float64", `"a": 0.123456789`, "", "more digits than a float"},
		{"float a = 1;", "a: float64", `"a": 1e39`, "", "more digits than a float"},
		{"double a = 1;", "a: int64", `"a": 9007199254740993`, "", "cannot hold"},
		{"string a = 1;", "a: bytes", `"a": "/w=="`, "", "not UTF-8"},
		{"string a = 1;", "a: decimal(2)", `"a": 1.5`, `a: "1.50"`, ""},
		{enum, "a: string", `"a": "X"`, "a: X", ""},
		{enum, "a: string", `"a": "7"`, "a: 7", ""},
		{enum, "a: string", `"a": "Y"`, "", `"Y" is no value of M.E`},
		{decimal, "a: decimal(2)", `"a": -1.29`, `a {value: "\377\177" precision: 3 scale: 2}`, ""},
		{decimal, "a: string", `"a": "184467440737095516.16"`, `a {value: "\001\0\0\0\0\0\0\0\0" precision: 20 scale: 2}`, ""},
		{decimal, "a: string", `"a": "1e99999999"`, "", "scale beyond"},
		{"google.protobuf.Timestamp a = 1;", "a: timestamp", `"a": "1969-12-31T23:59:59.5Z"`, "a {seconds: -1 nanos: 500000000}", ""},
		{"google.protobuf.Timestamp a = 1;", "a: timestamp", `"a": "0000-01-01T00:00:00Z"`, "", "outside of the years"},
		{"int64 a = 1;", "a: timestamp(s)", `"a": "1970-01-01T00:00:01.5Z"`, "", "cannot hold"},
		{"google.protobuf.Int32Value a = 1;", "a: int64|null", `"a": 0`, "a {}", ""},
		{"google.protobuf.Int32Value a = 1;", "a: int64|null", `"a": null`, "", ""},
		{"int32 a = 1;", "a: int64|null", `"a": null`, "", "would be read as a zero"},
		{oneof, "a: int64|null, b: bool|null", `"b": false`, "b: false", ""},
		{oneof, "a: int64|null, b: bool|null", `"a": 1, "b": false`, "", "both a and b are set"},
		{"repeated int32 a = 1; repeated int32 b = 2 [packed = false];", "a: [int64], b: [int64]", `"a": [0, 1], "b": [0, 1]`, "a: [0, 1] b: [0, 1]", ""},
		{"repeated int32 a = 1; repeated int32 b = 2;", "a: [int64], b: [int64]", `"a": [], "b": null`, "", ""},
		{"repeated int32 a = 1;", "a: [int64|null]", `"a": [1, null]`, "", "field a[1]: null"},
		{"map<string, int32> a = 1;", "a: json", `"a": {"k": 1}`, `a {key: "k" value: 1}`, ""},
		{"M a = 1;", "a: json", `"a": {"b": 1}`, "", `M has no field "b"`},
		{"google.protobuf.Value a = 1;", "a: json", `"a": 9007199254740993`, "", "is not a value of double"},

		{"int32 a = 1;", "b: int64", `"b": 1`, "", "field b: M has no such field"},
		{"int32 a = 1;", "a: bool", `"a": true`, "", "bool cannot be written as int32"},
		{"repeated int32 a = 1;", "a: int64", `"a": 1`, "", "int64 cannot be written as repeated int32"},
	} {
		tp := newTopic(t)
		s := tp.add("message M {" + c.fields + "}")
		b := batchOf("{"+c.columns+"}", "{"+c.row+"}")
		var record []byte
		e, err := tp.openEncoder(b.Schema, map[string]any{"version": 1})
		if err == nil {
			record, err = e.Encode(nil, b, 0)
		}
		check(t, c.fields, text(err), c.fault)
		if want := framed(s, payload(s, "", c.want)); err == nil && string(record) != string(want) {
			t.Errorf("%s: wrote %.80q, want %.80q", c.fields, record, want)
		}
	}
}

func TestWritingProto2(t *testing.T) {
	tp := newTopic(t)
	tp.add(`syntax = "proto2"; message A {} message B { message C { required E e = 1; optional int32 n = 2; } } enum E { X = 1; }`)
	options := map[string]any{"version": 1, "message": "B.C"}
	b := batchOf("{e: int64|null}", `{"e": 1}`, `{}`, `{"e": 2}`)
	e := must(tp.openEncoder(b.Schema, options))
	if record := must(e.Encode(nil, b, 0)); string(record[5:]) != "\x04\x02\x00\x08\x01" {
		t.Errorf("wrote %q", record)
	}
	_, err := e.Encode(nil, b, 1)
	check(t, "null", text(err), "the field is required")
	_, err = e.Encode(nil, b, 2)
	check(t, "a closed enum", text(err), "E has no value 2")
	_, err = tp.openEncoder(batchOf("{n: int64}").Schema, options)
	check(t, "no column", text(err), "field e: it is required")
}

func BenchmarkEncode(b *testing.B) {
	rows := batchOf(flatSchema, flatRow)
	f, _ := codec.Lookup("json")
	for name, e := range map[string]codec.Encoder{
		"protobuf": must(newTopic(b).openEncoder(rows.Schema, nil)),
		"json":     must(f.NewEncoder(rows.Schema, registrytest.Config(nil))),
	} {
		b.Run(name, func(b *testing.B) {
			var record []byte
			for b.Loop() {
				record = must(e.Encode(record[:0], rows, 0))
			}
		})
	}
}
