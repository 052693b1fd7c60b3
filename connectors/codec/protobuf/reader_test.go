package protobuf

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/operators/columnar"
)

func TestFieldsBecomeColumns(t *testing.T) {
	const (
		timestamp = "google.protobuf.Timestamp a = 1;"
		decimal   = "confluent.type.Decimal a = 1;"
		enum      = "E a = 1; enum E { option allow_alias = true; Z = 0; X = 1; Y = 1; }"
	)
	for _, c := range []struct{ fields, column, message, want string }{
		{"int32 a = 1;", "int64|null", "", `{"a":0}`},
		{"string a = 1;", "string|null", "", `{"a":""}`},
		{"optional int32 a = 1;", "int64|null", "", `{"a":null}`},
		{"optional int32 a = 1;", "int64|null", "a: 0", `{"a":0}`},
		{"optional int32 a = 1;", "int64", "", "field a: not set; declare it int64|null"},
		{"oneof o { int32 a = 1; bool b = 2; }", "int64|null", "b: false", `{"a":null}`},
		{"uint64 a = 1;", "int64", "a: 9223372036854775808", "field a: 9223372036854775808 is out of range for int64"},
		{"fixed64 a = 1;", "string", "a: 18446744073709551615", `{"a":"18446744073709551615"}`},
		{"sfixed32 a = 1;", "decimal(2)", "a: -3", `{"a":-3.00}`},
		{"int64 a = 1;", "float64", "a: 9007199254740993", "cannot hold"},
		{"int64 a = 1;", "timestamp(s)", "a: 86400", `{"a":"1970-01-02T00:00:00Z"}`},
		{"float a = 1;", "decimal(1)", "a: 0.1", `{"a":0.1}`},
		{"double a = 1;", "int64", "a: 0.5", "more digits after the point"},
		{"bytes a = 1;", "string", `a: "\377"`, "not UTF-8"},
		{"string a = 1;", "json", `a: "[1]"`, `{"a":[1]}`},
		{"string a = 1;", "json", `a: "[1"`, "not JSON"},
		{enum, "string", "a: Y", `{"a":"X"}`},
		{enum, "string", "a: -9", `{"a":"-9"}`},
		{enum, "int64", "a: 9", `{"a":9}`},
		{timestamp, "timestamp(s)", "a {seconds: -1 nanos: 999999999}", `{"a":"1969-12-31T23:59:59.999999Z"}`},
		{timestamp, "timestamp|null", "a {}", `{"a":"1970-01-01T00:00:00Z"}`},
		{timestamp, "timestamp|null", "", `{"a":null}`},
		{timestamp, "timestamp", "a {seconds: 9223372036855}", "outside of the years"},
		{timestamp, "timestamp", "a {nanos: -1}", "-1 nanoseconds"},
		{timestamp, "{nanos: int64}", "a {nanos: 1}", `{"a":{"nanos":1}}`},
		{decimal, "decimal(2)", `a {value: "\377\203" scale: 1}`, `{"a":-12.50}`},
		{decimal, "decimal(2)", `a {}`, `{"a":0.00}`},
		{decimal, "decimal(0)", `a {value: "\001" scale: 1}`, "more digits after the point"},
		{decimal, "string", `a {value: "\001\0\0\0\0\0\0\0\0" scale: 2}`, `{"a":"184467440737095516.16"}`},
		{decimal, "string", `a {value: "\001" scale: -2147483648}`, "scale beyond"},
		{"google.protobuf.BoolValue a = 1;", "bool|null", "a {}", `{"a":false}`},
		{"google.protobuf.BoolValue a = 1;", "bool|null", "", `{"a":null}`},
		{"google.protobuf.Struct a = 1;", "json", `a {fields {key: "k" value {list_value {values {null_value: 0} values {number_value: 1.5}}}}}`, `{"a":{"k":[null,1.5]}}`},
		{"map<int32, bytes> a = 1;", "json", `a {key: 10 value: "x"} a {key: 9}`, `{"a":{"9":"","10":"eA=="}}`},
		{"M a = 1; optional double b = 2; int64 c = 3;", "json", "a {a {b: nan} c: 5}", `{"a":{"a":{"b":"NaN","c":0},"c":5}}`},
		{"M a = 1; int64 b = 2;", "{b: int64|null}", "", `{"a":null}`},
		{"M a = 1; int64 b = 2;", "{b: int64}", "", "field a.b: not set"},
		{"repeated int32 a = 1;", "[int64]", "", `{"a":[]}`},
		{"repeated M a = 1; uint64 b = 2;", "[{b: int64}]", "a {} a {b: 9223372036854775808}", "field a[1].b: "},
		{"repeated L a = 1; message L { repeated bool v = 1; }", "[[bool]]", "a {} a {v: true}", `{"a":[[],[true]]}`},
		{`int32 other = 1 [json_name = "a"];`, "int64", "other: 4", `{"a":4}`},
	} {
		tp := newTopic(t)
		s := tp.add("message M {" + c.fields + "}")
		check(t, c, rowOf(tp.decoder("{a: "+c.column+"}", nil), framed(s, payload(s, "", c.message))), c.want)
	}
}

func TestWireFormat(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(`message M { int32 a = 1; repeated int32 b = 2; N n = 3; oneof o { string x = 4; N y = 5; } map<string, int32> m = 6; string unused = 7; }
		message N { int32 p = 1; int32 q = 2; }`)
	for _, c := range []struct{ name, column, bytes, want string }{
		{"the last value wins", "a: int64", "\x08\x01\x08\x02", `{"a":2}`},
		{"packed and unpacked", "b: [int64]", "\x10\x01\x12\x02\x02\x03\x08\x00\x10\x04", `{"b":[1,2,3,4]}`},
		{"messages merge", "n: {p: int64, q: int64}", "\x1a\x02\x08\x01\x1a\x02\x10\x02", `{"n":{"p":1,"q":2}}`},
		{"a rival that is no column unsets", "x: string|null", "\x22\x01a\x2a\x00", `{"x":null}`},
		{"and ends a merge", "y: json", "\x2a\x02\x08\x01\x22\x00\x2a\x02\x10\x02", `{"y":{"p":0,"q":2}}`},
		{"the last entry wins", "m: json", "\x32\x02\x10\x01\x32\x04\x10\x02\x0a\x00", `{"m":{"":2}}`},
		{"unknown fields", "a: int64", "\x4b\x08\x07\x4c\x55abcd\x59abcdefgh\x62\x01a", `{"a":0}`},
		{"an unread string", "a: int64", "\x3a\x01\xff", `{"a":0}`},
		{"a read string", "x: string", "\x22\x01\xff", "not UTF-8"},
		{"too wide", "a: int64", "\x08\x80\x80\x80\x80\x10", "4294967296 is out of range for int32"},
		{"wrong wire type", "a: int64", "\x0a\x00", "number 1 has wire type 2, which is not that of int32 a"},
		{"a length beyond the end", "a: int64", "\x3a\xff\xff\xff\xff\x0f", errMalformed.Error()},
		{"halves of a value in two parts", "n: json", "\x1a\x01\x08\x1a\x01\x01", errMalformed.Error()},
		{"number 0", "a: int64", "\x00\x00", errMalformed.Error()},
		{"a stray end of group", "a: int64", "\x4c\x00", errMalformed.Error()},
	} {
		check(t, c.name, rowOf(tp.decoder("{"+c.column+"}", nil), framed(s, []byte(c.bytes))), c.want)
	}
}

func TestProto2DefaultsFillColumnsThatCannotBeNull(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(sample("proto2"))
	check(t, "empty", rowOf(tp.decoder("{size: int64, name: string, ratio: float64, level: string, raw: bytes, flag: bool, mask: int64|null}", nil), framed(s, nil)),
		`{"size":-7,"name":"none","ratio":0.5,"level":"HIGH","raw":"/w==","flag":true,"mask":null}`)
}

func TestIndexesNameTheMessage(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(`package p; message A { string v = 1; } message B {} message C { string w = 1; string v = 2; map<int32, int32> m = 3; message D { string v = 3; } }`)
	const body = "\x0a\x01A\x12\x01C"
	guid := registrytest.GUID(s.ID)
	d := tp.decoder("{v: string}", nil)
	for _, c := range []struct{ indexes, payload, want string }{
		{"\x00", body, `{"v":"A"}`},
		{"\x00", "", `{"v":""}`},
		{"\x02\x04", body, `{"v":"C"}`},
		{"\x02\x00", body, `{"v":"A"}`},
		{"\x04\x04\x02", "\x1a\x01D", `{"v":"D"}`},
		{"\x02\x02", body, "field v: not in the writer's schema"},
		{"\x02\x06", body, "names message 4 where the schema has 3"},
		{"\x01", body, errIndexes.Error()},
		{"\xfe\xff\xff\xff\x0f", "", errIndexes.Error()},
	} {
		check(t, c, rowOf(d, append(codec.AppendFrame(nil, s.ID), c.indexes+c.payload...)), c.want)
		m := &codec.Message{Value: []byte(c.payload), ValueSchema: slices.Concat([]byte{1}, guid[:], []byte(c.indexes))}
		check(t, c, outcome(d, d.DecodeMessage(t.Context(), m)), c.want)
	}
	check(t, "another message", rowOf(tp.decoder("{v: string}", map[string]any{"message": "C"}), framed(s, nil)), "the record is a p.A, not a C")
}

// @kafkajs/confluent-schema-registry writes the message right after the schema's ID, and none of its records could be read.
func TestRecordsWithoutIndexes(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(`message A { int32 n = 1; string v = 2; double x = 3; repeated int32 l = 20; message B { message C { message D { string v = 1; } } } }
		message E { string v = 1; }`)
	for _, c := range []struct{ message, payload, want string }{
		{"", "\x08\x00\x12\x01A", `{"v":"A"}`},
		{"", "\x12\x01A", `{"v":"A"}`},
		{"", "\x19\x00\x00\x00\x00\x00\x00\x00\x00", `{"v":""}`},
		{"", "\xa2\x01\x02\x01\x02", `{"v":""}`},
		{"", "", `{"v":""}`},
		{"", "\x08\x00\x00\x00\x00\x0a\x01D", `{"v":"D"}`},
		{"", "\x08\x00\x00\x00\x02\x0a\x01D", errIndexes.Error()},
		{"", "\x12\x02A", errIndexes.Error()},
		{"", "\x0a\x01E", "nor is the record a A without indexes"},
		{"E", "\x0a\x01E", `{"v":"E"}`},
	} {
		d := tp.decoder("{v: string}", map[string]any{"message": c.message})
		check(t, c, rowOf(d, append(codec.AppendFrame(nil, s.ID), c.payload...)), c.want)
	}
	translator, _ := newTranslator(s)
	if got, err := translator.AppendJSON(nil, []byte("\x08\x07\x12\x01A")); string(got) != `{"n":7,"v":"A","x":0,"l":[]}` {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestEachRecordIsReadByItsWritersSchema(t *testing.T) {
	tp := newTopic(t)
	v1 := tp.add("message M { int32 id = 1; string old = 2; }")
	v2 := tp.add("message M { int64 id = 1; string name = 2; int32 count = 3; }")
	const schema = "{id: int64, name: string|null, count: int64|null}"
	old, recent := framed(v1, payload(v1, "", `id: 1 old: "a"`)), framed(v2, payload(v2, "", `id: 2 name: "b" count: 3`))
	d := tp.decoder(schema, nil)
	check(t, "v2", rowOf(d, recent), `{"id":2,"name":"b","count":3}`)
	check(t, "v1", rowOf(d, old), `{"id":1,"name":"a","count":null}`)
	check(t, "v1 as v2", rowOf(tp.decoder(schema, map[string]any{"version": 2}), old), `{"id":1,"name":"a","count":0}`)
}

func TestStartChecksTheColumns(t *testing.T) {
	tp := newTopic(t)
	tp.add("message First { bool x = 1; } message Order { int64 id = 1; repeated Line lines = 2; message Line { string sku = 1; } }")
	for _, c := range []struct{ schema, message, want string }{
		{"{id: int64, lines: [{sku: string}]}", "", ""},
		{"{id: int64, lines: [{skew: string}]}", "Order", "column lines.skew cannot be read from every version of subject t-value: the field is missing"},
		{"{id: bool}", "Order", "the field is int64, which cannot be read as bool"},
		{"{id: {a: bool}}", "Order", "column id.a"},
		{"{id: int64}", "Odrer", "the schema has no message Odrer, but First, Order, Order.Line"},
	} {
		_, err := tp.openDecoder(c.schema, nil, map[string]any{"message": c.message})
		check(t, c, text(err), c.want)
	}
}

func TestUnwantedColumnsAreNotRead(t *testing.T) {
	tp := newTopic(t)
	s := tp.add("message M { int32 a = 1; string b = 2; }")
	d := must(tp.openDecoder("{a: int64, b: string}", []string{"a"}, nil))
	check(t, "row", rowOf(d, framed(s, []byte("\x08\x01\x12\x01\xff"))), `{"a":1,"b":null}`)
}

func TestAFailedRowLeavesNoElements(t *testing.T) {
	tp := newTopic(t)
	s := tp.add("message M { repeated M a = 1; repeated uint64 b = 2; }")
	d := tp.decoder("{a: [{b: [int64]}]}", nil)
	if d.Decode(framed(s, payload(s, "", "a {b: 1} a {b: 2 b: 18446744073709551615}"))) == nil {
		t.Fatal("the row was accepted")
	}
	check(t, "the next row", rowOf(d, framed(s, payload(s, "", "a {b: 3}"))), `{"a":[{"b":[3]}]}`)
}

func TestLimits(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(fmt.Sprintf("message M { M a = 1; repeated M b = 2; bool %s = 3; }", bytes.Repeat([]byte("c"), 1<<16)))
	d := tp.decoder("{a: json|null, b: json}", nil)
	var nested []byte
	for depth := 2; depth <= maxDepth+1; depth++ {
		nested = protowire.AppendBytes([]byte{0x0a}, nested)
		if depth >= maxDepth {
			check(t, depth, text(d.Decode(framed(s, nested))), map[bool]string{true: errDepth.Error()}[depth > maxDepth])
		}
	}
	check(t, "empty messages", text(d.Decode(framed(s, bytes.Repeat([]byte("\x12\x00"), 2000)))), errJSONSize.Error())
}

func TestFileMeansNoFraming(t *testing.T) {
	tp := newTopic(t)
	options := map[string]any{"file": "shop/v1/order.proto", "message": "shop.v1.Order"}
	const schema, row = "{id: int64, customer: {name: string}}", `{"id":7,"customer":{"name":"a"}}`
	b := batchOf(schema, row)
	record := must(must(tp.openEncoder(b.Schema, options)).Encode(nil, b, 0))
	if want := "\x08\x07\x12\x03\x0a\x01a"; string(record) != want {
		t.Errorf("wrote %q, want %q", record, want)
	}
	check(t, "row", rowOf(tp.decoder(schema, options), record), row)
	_, err := readImport("testdata/shop", "../proto2.proto")
	check(t, "an import with ..", text(err), "no reference")
}

const (
	flatSchema = "{id: int64, user: int64, ad: string, country: string, page: string, price: float64, count: int64, paid: bool, at: timestamp, cost: int64}"
	flatRow    = `{"id":123456789,"user":48213,"ad":"ad-1234","country":"DE","page":"/shop/shoes/42","price":19.99,"count":3,"paid":true,"at":1769853600123,"cost":1250}`
)

// written returns a decoder, and a row as a sink writes it.
func written(t testing.TB, schema, row string) (codec.MessageDecoder, *codec.Message) {
	tp, b := newTopic(t), batchOf(schema, row)
	record := must(must(tp.openEncoder(b.Schema, nil)).Encode(nil, b, 0))
	return tp.decoder(schema, nil), &codec.Message{Value: record}
}

func TestDecodingAllocatesNothing(t *testing.T) {
	tp := newTopic(t)
	s := tp.add(sample("proto3"))
	d := tp.decoder("{text: string, color: string, parts: [{sku: string, sizes: [int64]}], by_name: json, at: timestamp, total: decimal(2), next: json}", nil)
	m := &codec.Message{Value: framed(s, payload(s, "", `text: "a" parts {sizes: 1} by_name {key: "k"} at {seconds: 1} total {value: "a"} next {at {} total {} wide: 1}`))}
	decode := func() {
		if err := d.DecodeMessage(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	for range 200 {
		decode()
	}
	d.Flush()
	if n := testing.AllocsPerRun(100, decode); n > 0 {
		t.Errorf("%v allocations a record", n)
	}
}

func BenchmarkDecode(b *testing.B) {
	run := func(b *testing.B, d codec.Decoder, decode func() error) {
		for b.Loop() {
			if err := decode(); err != nil {
				b.Fatal(err)
			}
			if d.Rows() == 4096 {
				d.Flush()
			}
		}
	}
	b.Run("protobuf", func(b *testing.B) {
		d, m := written(b, flatSchema, flatRow)
		ctx := b.Context()
		run(b, d, func() error { return d.DecodeMessage(ctx, m) })
	})
	b.Run("json", func(b *testing.B) {
		f, _ := codec.Lookup("json")
		d, row := must(f.NewDecoder(must(columnar.ParseSchema(flatSchema)), nil, registrytest.Config(nil))), []byte(flatRow)
		run(b, d, func() error { return d.Decode(row) })
	})
}

// A column price read as null from a message with the field Price.
func TestAFieldInAnotherSpellingFailsItsRow(t *testing.T) {
	topic := newTopic(t)
	topic.add(`syntax = "proto3"; message M { int64 price = 1; }`)
	d := topic.decoder("price: int64|null", nil)
	renamed := topic.add(`syntax = "proto3"; message M { int64 Price = 2; }`)
	if got := rowOf(d, framed(renamed, payload(renamed, "M", "Price: 1"))); !strings.Contains(got, "which has Price") {
		t.Errorf("got %s", got)
	}
}
