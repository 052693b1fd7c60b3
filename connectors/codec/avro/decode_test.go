package avro

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/operators/spec"
)

const (
	money  = "{'type':'bytes','logicalType':'decimal','precision':38,'scale':9}"
	point  = "{'type':'record','name':'P','fields':[{'name':'x','type':'int'},{'name':'y','type':['null','string']}]}"
	longs  = "{'type':'array','items':'long'}"
	colour = "{'type':'enum','name':'E','symbols':['RED','GREEN']}"
	linked = "{'type':'record','name':'L','fields':[{'name':'next','type':['null','L']}]}"
)

// read decodes one payload of a schema, without the check at the start.
func read(t *testing.T, schema, declared string, payload []byte) (string, error) {
	t.Helper()
	d := newDecoder(columns(declared), nil, registrytest.Config(options{"zone": time.FixedZone("", 3600)}))
	err := must(d.Plan(&codec.Schema{Text: quotes(schema)}, nil))(nil, payload)
	for _, col := range d.Cols {
		if err != nil && (col.Len() > 0 || col.Elems != nil && col.Elems[0].Len() > 0) {
			t.Errorf("%s: a row that failed has left values", schema)
		}
	}
	return show(d.Flush()), err
}

func TestReadTypes(t *testing.T) {
	for _, c := range []struct{ avro, declared, payload, want string }{
		{"'boolean'", "bool", "01", "true"},
		{"'boolean'", "bool", "02", "!field v: the byte 2 is no boolean"},
		{"'int'", "int64", "03", "-2"},
		{"'long'", "int64", "ffffffffffffffffff01", "-9223372036854775808"},
		{"'long'", "int64", "ffffffffffffffffff02", "!more than 64 bits"},
		{"'long'", "int64", "80", "!field v: the data ends too soon"},
		{"'long'", "int64", "02 00", "!ends at byte 1 of 2"},
		{"'long'", "float64", "8280808080808020", "!cannot hold 9007199254740993 exactly"},
		{"'long'", "timestamp(s)", "78", "'1970-01-01T00:01:00Z'"},
		{"'long'", "timestamp", "80e4ad950d", "!declare the column timestamp(s)"},
		{logical("int", "time-millis"), "timestamp", "80b48913", "'1970-01-01T05:33:20Z'"},
		{"'long'", "string", "02", "!has the Avro type long, which cannot be read as string"},
		{"'float'", "float64", "0000c03f", "1.5"},
		{"'double'", "decimal(2)", "000000000000f83f", "1.50"},
		{"'double'", "int64", "000000000000f83f", "!more digits after the point"},
		{"'string'", "string", "04c3a4", "'ä'"},
		{"'string'", "string", "02ff", "!not UTF-8"},
		{"'string'", "string", "01", "!ends too soon"},
		{"'string'", "json", "065b315d", "[1]"},
		{"'string'", "json", "0261", "!not JSON"},
		{"'string'", "timestamp", "14323032362d30312d3032", "'2026-01-01T23:00:00Z'"},
		{"'bytes'", "bytes", "02ff", "'/w=='"},
		{"{'type':'fixed','name':'F','size':2}", "bytes", "ffff", "'//8='"},
		{"{'type':'fixed','name':'F','size':16,'logicalType':'uuid'}", "string", "000102030405060708090a0b0c0d0e0f", "'00010203-0405-0607-0809-0a0b0c0d0e0f'"},
		{colour, "string", "02", "'GREEN'"},
		{colour, "string", "04", "!index 2 is not among the 2"},

		{money, "decimal(2)", "0a02e90edd00", "12.50"},
		{money, "decimal(2)", "0a02e90edd01", "!12.500000001 has more digits after the point than decimal(2)"},
		{money, "string", "02ff", "'-0.000000001'"},
		{money, "decimal(2)", "00", "!a decimal must have"},
		{"{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':6,'scale':1}", "decimal(2)", "fffff1", "-1.50"},
		{logical("bytes", "big-decimal"), "decimal(2)", "06020f02", "1.50"},
		{logical("long", "timestamp-millis"), "timestamp(us)", "02", "'1970-01-01T00:00:00.001Z'"},
		{logical("long", "timestamp-millis"), "timestamp", "01", "'1969-12-31T23:59:59.999Z'"},
		{logical("long", "timestamp-millis"), "timestamp", "feffffffffffffffff01", "!out of range"},
		{logical("long", "timestamp-nanos"), "timestamp", "9e1f", "'1970-01-01T00:00:00.000001Z'"},
		{logical("long", "local-timestamp-micros"), "timestamp", "00", "'1969-12-31T23:00:00Z'"},
		{logical("int", "date"), "timestamp", "02", "'1970-01-01T23:00:00Z'"},
		{"{'type':'long','connect.name':'io.debezium.time.MicroTimestamp'}", "timestamp(ms)", "02", "'1969-12-31T23:00:00.000001Z'"},
		{logical("int", "time-millis"), "int64", "02", "1"},

		// A union with null is no wrapper, in either order, and logical types count within it.
		{"['null','long']", "int64|null", "00", "null"},
		{"['long','null']", "int64|null", "00 02", "1"},
		{"['long','null']", "int64", "02", "!field v: null; declare it int64|null"},
		{"['null'," + logical("long", "timestamp-micros") + "]", "timestamp|null", "02 02", "'1970-01-01T00:00:00.000001Z'"},
		{"['null','long']", "int64|null", "04", "!field v: the index 2"},
		{"['string','int','long']", "int64", "04 02", "1"},
		{"['string','int','long']", "int64", "00 00", "!has the Avro type string"},
		{"['string','int']", "json", "00 0261", "'a'"},
		{"['null'," + point + "]", "{x: int64|null}", "00", "null"},
		{point, "{y: string|null, z: bool|null}", "02 02 0261", "{'y':'a','z':null}"},
		{point, "{z: bool}", "02 00", "!field v.z: the record's schema lacks it"},
		{"{'type':'map','values':" + money + "}", "json", "02 0261 0201 00", "{'a':0.000000001}"},
		{linked, "json", "02 00", "{'next':{'next':null}}"},

		// Blocks, also with negative counts, and their limits.
		{longs, "[int64]", "04 0204 02 06 00", "[1,2,3]"},
		{longs, "[int64]", "03 04 0204 00", "[1,2]"},
		{longs, "json", "03 04 0204 00", "[1,2]"},
		{longs, "[int64]", "feffffffffffffffff01 02", "!field v: element 2: the data ends too soon"},
		{longs, "[int64]", "ffffffffffffffffff01 00 02", "!ends too soon"},
		{"{'type':'array','items':" + longs + "}", "[[int64]]", "04 020200 00 00", "[[1],[]]"},
		{"{'type':'array','items':" + point + "}", "[{x: int64, y: string}]", "04 02020261 0400 00", "!field v: element 2: field y: null"},
		{"{'type':'array','items':'null'}", "[int64|null]", "feffffffffffffffff01", "!expands"},
		{"{'type':'array','items':'null'}", "json", "feffffffffffffffff01", "!expands"},
		{linked, "json", strings.Repeat("02", 200) + "00", "!nested more than 100"},
	} {
		got, err := read(t, oneField(c.avro), "v: "+c.declared, unhex(c.payload))
		expect(t, c, strings.TrimSuffix(strings.TrimPrefix(got, "{'v':"), "}"), err, c.want)
	}
}

func TestEveryByteOfAStringIsChecked(t *testing.T) {
	schema := record("{'name':'v','type':'string'},{'name':'after','type':'bytes'}")
	for n := range 20 {
		for bad := -1; bad < n; bad++ {
			text := bytes.Repeat([]byte("a"), n)
			if bad >= 0 {
				text[bad] = 0xff
			}
			if _, err := read(t, schema, "v: string", appendSized(appendSized(nil, text), bytes.Repeat([]byte{0xff}, 99))); (err != nil) != (bad >= 0) {
				t.Errorf("%q: %v", text, err)
			}
		}
	}
}

func TestSkippingIsBounded(t *testing.T) {
	doubling := "{'type':'record','name':'D0','fields':[]}"
	for i := 1; i < 60; i++ {
		doubling = fmt.Sprintf("{'type':'record','name':'D%d','fields':[{'name':'a','type':%s},{'name':'b','type':'D%d'}]}", i, doubling, i-1)
	}
	for schema, payload := range map[string]string{doubling: "", "{'type':'array','items':'null'}": "feffffffffffffffff01", linked: strings.Repeat("02", 1e5)} {
		if got, err := read(t, oneField(schema), "other: bool|null", unhex(payload)); err == nil {
			t.Errorf("%.60s: read as %s", schema, got)
		}
	}
	if s := must(declare(must(parse(&codec.Schema{Text: quotes(doubling)})))); len(s.Columns) > 2*maxDeclared {
		t.Errorf("%d columns are declared", len(s.Columns))
	}
}

func TestSchemasThatAreNoRecord(t *testing.T) {
	for _, c := range []struct{ avro, declared, payload, want string }{
		{"'string'", "id: string", "0261", "{'id':'a'}"},
		{"'bytes'", "data: bytes", "ff", "{'data':'/w=='}"}, // without a length
		{"'long'", "a: int64, b: int64", "02", "!cannot be read as an object"},
		{"[" + point + "," + oneField("'long'") + "]", "x: int64|null, v: int64|null", "02 04", "{'x':null,'v':2}"},
		{"[" + point + "," + oneField("'long'") + "]", "value: json", "02 04", "{'value':{'__type':'R','v':2}}"},
	} {
		got, err := read(t, c.avro, c.declared, unhex(c.payload))
		expect(t, c, got, err, c.want)
	}
}

func TestEachRecordIsReadByItsOwnSchema(t *testing.T) {
	p := newTopic()
	v1 := p.add(record("{'name':'id','type':'int'},{'name':'mail','type':'string'}"))
	v2 := p.add(record(`{'name':'tier','type':'string','default':'free'},{'name':'email','aliases':['mail'],'type':'string'},{'name':'id','type':'long'},
		{'name':'at','type':` + point + `,'default':{'x':7,'y':null}}`))
	for _, c := range []struct {
		declared string
		options  options
		want     string
	}{
		{"id: int64, mail: string, tier: string|null", nil, "{'id':1,'mail':'a','tier':null} {'id':2,'mail':'b','tier':'gold'}"},
		{"email: string, tier: string, at: {x: int64}", options{"version": 2}, "{'email':'a','tier':'free','at':{'x':7}} {'email':'b','tier':'gold','at':{'x':7}}"},
		{"email: string, mail: string", options{"version": "latest"}, "{'email':'a','mail':'a'} {'email':'b','mail':'b'}"},
		{"tier: string", nil, "!field tier: the record's schema lacks it"},
	} {
		d := must(p.decoder(t, c.declared, c.options))
		err := d.Decode(message(v1, "{'id':1,'mail':'a'}"))
		must(0, d.Decode(message(v2, "{'id':2,'email':'b','tier':'gold'}")))
		expect(t, c, show(d.Flush()), err, c.want)
	}
}

func TestFraming(t *testing.T) {
	p := newTopic()
	s := p.add(oneField("'long'"))
	other, broken := p.Add("x", "PROTOBUF", "", nil), p.Add("y", schemaType, "{", nil)
	guid := registrytest.GUID(s.ID)
	d := must(p.decoder(t, "v: int64", nil))
	for _, c := range []struct {
		m    codec.Message
		want string
	}{
		{codec.Message{Value: unhex("00 00000001 02")}, "{'v':1}"},
		{codec.Message{Value: unhex("02"), ValueSchema: append([]byte{1}, guid[:]...)}, "{'v':1}"},
		{codec.Message{Value: []byte(`{"v":1}`)}, "!names no schema"},
		{codec.Message{Value: unhex("00 00000063 02")}, "!schema 99: the registry has no such schema"},
		{codec.Message{Value: framed(other, nil)}, "!not avro"},
		{codec.Message{Value: framed(broken, nil)}, "!invalid Avro schema"},
	} {
		err := d.DecodeMessage(t.Context(), &c.m)
		if expect(t, c.m, show(d.Flush()), err, c.want); codec.Halts(err) {
			t.Errorf("%v makes no error row", err)
		}
	}
}

func TestStartChecksTheColumns(t *testing.T) {
	p := newTopic()
	must(p.decoder(t, "anything: int64", nil)) // no producer has started yet
	p.add(record("{'name':'id','type':'string'},{'name':'old','type':'int'}"))
	p.add(record("{'name':'id','type':'string'},{'name':'items','type':{'type':'array','items':" + point + "}}"))
	p.Add("proto", "PROTOBUF", "", nil)
	must(p.decoder(t, "old: int64|null, items: [{x: int64}]", nil))
	for _, c := range []struct {
		declared string
		options  options
		want     string
	}{
		{"id: string, idd: string|null", nil, "column idd cannot be read from every version of subject t-value: the field is missing"},
		{"items: [{z: int64|null}]", nil, "column items.z"},
		{"id: int64", nil, "has the Avro type string, which cannot be read as int64"},
		{"id: string", options{"version": 3}, "subject t-value has no version 3"},
		{"id: string", options{"subject": "typo"}, "no subject typo"},
		{"id: string", options{"subject": "proto"}, "schemas of type PROTOBUF"},
		{"id: string", options{"file": "absent.avsc"}, "read the schema absent.avsc"},
	} {
		d, err := p.decoder(t, c.declared, c.options)
		expectSetup(t, err, c.want)
		expectSetup(t, codec.Check(t.Context(), d, p.env()), c.want)
	}
	d := must(formats["avro"].NewDecoder(columns("id: string"), nil, spec.Config{}))
	expectSetup(t, codec.Open(t.Context(), d, codec.Env{Topic: "t"}), "--registry")
}

func TestFileMeansNoFraming(t *testing.T) {
	env, cfg := codec.Env{Dir: t.TempDir()}, registrytest.Config(options{"file": "v.avsc"})
	must(0, os.WriteFile(filepath.Join(env.Dir, "v.avsc"), []byte(`"bytes"`), 0o644))
	b := batch("v: bytes", "{'v':'/w=='}")
	e, d := must(formats["avro"].NewEncoder(b.Schema, cfg)), must(formats["avro"].NewDecoder(b.Schema, nil, cfg))
	must(0, codec.Open(t.Context(), e, env))
	must(0, codec.Open(t.Context(), d, env))
	value := must(e.Encode(nil, b, 0))
	err := d.Decode(value)
	expect(t, "the value", fmt.Sprintf("%x %s", value, show(d.Flush())), err, "02ff {'v':'/w=='}")
}

const (
	tenColumns = "id: int64, user: string, ad: string, country: string, at: timestamp, price: float64, clicks: int64, paid: bool, page: string|null, rank: int64"
	tenValues  = "{'id':%d,'user':'user-%[1]d','ad':'ad-17','country':'DE','at':1767225600123,'price':12.5,'clicks':3,'paid':true,'page':'/products/shoes','rank':%[1]d}"
)

// tenFields returns a decoder of a format, with values for it.
func tenFields(t testing.TB, name string) (codec.Decoder, [][]byte) {
	p := newTopic()
	e := must(p.encoder(t, tenColumns, nil))
	values := make([][]byte, 1024)
	for i := range values {
		if values[i] = fmt.Appendf(nil, quotes(tenValues), i*7919); name == "avro" {
			values[i] = must(e.Encode(nil, batch(tenColumns, string(values[i])), 0))
		}
	}
	d := must(formats[name].NewDecoder(columns(tenColumns), nil, spec.Config{}))
	must(0, codec.Open(t.Context(), d, p.env()))
	return d, values
}

func TestDecodingAllocatesNothingPerRecord(t *testing.T) {
	d, values := tenFields(t, "avro")
	if n := testing.AllocsPerRun(5000, func() { must(0, d.Decode(values[0])) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkDecodeTenFields(b *testing.B) {
	for _, name := range []string{"avro", "json"} {
		b.Run(name, func(b *testing.B) {
			d, values := tenFields(b, name)
			for i := 0; b.Loop(); i++ {
				if err := d.Decode(values[i%len(values)]); err != nil {
					b.Fatal(err)
				}
				if i%4096 == 0 {
					d.Flush()
				}
			}
		})
	}
}

// A field that was renamed from price to Price read as null.
func TestAFieldInAnotherSpellingFailsItsRow(t *testing.T) {
	const schema = "{'type':'record','name':'R','fields':[{'name':'Price','type':'long'}]}"
	if _, err := read(t, schema, "price: int64|null", []byte{2}); err == nil || !strings.Contains(err.Error(), "has Price") {
		t.Errorf("got %v", err)
	}
	if _, err := read(t, schema, "price: int64|null, Price: int64|null", []byte{2}); err != nil {
		t.Error(err)
	}
}
