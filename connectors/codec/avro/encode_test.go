package avro

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/operators/spec"
)

const allColumns = "id: int64, ok: bool, x: float64|null, total: decimal(2), s: string, raw: bytes, at: timestamp, doc: json|null, " +
	"user: {name: string|null, home: {city: string|null}}, tags: [string|null], items: [{sku: string, sizes: [decimal(0)]}]"

var allRows = []string{
	`{'id':-1,'ok':true,'x':0.1,'total':-9999999999999999.99,'s':'ä','raw':'/w==','at':'1969-12-31T23:59:59.999999Z','doc':{'a':[1]},` +
		`'user':{'name':'n','home':null},'tags':['a',null],'items':[{'sku':'a','sizes':[128,0]},{'sku':'','sizes':null}]}`,
	`{'id':9223372036854775807,'ok':false,'x':null,'total':0.00,'s':'','raw':'','at':'2026-01-01T00:00:00Z','doc':null,'user':null,'tags':null,'items':[]}`,
}

func TestDerivedSchemaHoldsEveryType(t *testing.T) {
	p, b := newTopic(), batch(allColumns, allRows...)
	e, d := must(p.encoder(t, allColumns, nil)), must(p.decoder(t, allColumns, nil))
	library := must(avro.Parse(must(p.Version(t.Context(), "t-value", 1)).Text))
	for row := range b.Selected() {
		value := must(e.Encode(nil, b, row))
		var v any
		if rest, err := library.Decode(value[5:], &v); err != nil || len(rest) > 0 {
			t.Errorf("the library reads %v and %x: %v", v, rest, err)
		}
		must(0, d.Decode(value))
	}
	expect(t, "the rows", show(d.Flush()), nil, strings.Join(allRows, " "))
}

func TestSinkRegistersOnce(t *testing.T) {
	p := newTopic()
	e := must(formats["avro"].NewEncoder(columns("id: int64"), spec.Config{}))
	must(0, codec.Check(t.Context(), e, p.env()))
	if _, err := p.Versions(t.Context(), "t-value"); err != codec.ErrNoSubject {
		t.Fatalf("after a check, the subject exists: %v", err)
	}
	p.add(strings.Replace(record("{'name':'p','type':"+point+"}"), "'R'", "'shop.Order'", 1))
	for range 2 {
		must(p.encoder(t, "p: {x: int64}, n: decimal(0)|null", nil))
	}
	all := must(p.Versions(t.Context(), "t-value"))
	expect(t, "the second version", fmt.Sprint(len(all), all[1].Text), nil, quotes("2{'fields':["+
		"{'name':'p','type':{'fields':[{'name':'x','type':'int'},{'name':'y','type':['null','string']}],'name':'shop.P','type':'record'}},"+
		"{'default':null,'name':'n','type':['null',{'logicalType':'decimal','precision':18,'scale':0,'type':'bytes'}]}],'name':'shop.Order','type':'record'}"))
}

func TestColumnsNeedAvroNames(t *testing.T) {
	for _, declared := range []string{"user-id: int64", "l: [{1st: int64}]"} {
		_, err := formats["avro"].NewEncoder(columns(declared), spec.Config{})
		expect(t, declared, "", err, "!cannot be a field in Avro")
	}
}

func TestWriteAnExistingVersion(t *testing.T) {
	for _, c := range []struct{ avro, declared, value, want string }{
		{"'int'", "int64", "-2", "03"},
		{"'int'", "int64", "2147483648", "!column v: the Avro type int cannot hold 2147483648"},
		{"'long'", "int64|null", "null", "!cannot hold null"},
		{"['long','null']", "int64|null", "null", "02"},
		{"['double','int','long']", "int64", "2147483648", "048080808010"},
		{"'float'", "float64", "1.5", "0000c03f"},
		{"'float'", "float64", "21.7", "9a99ad41"}, // it was refused, like nearly every measurement
		{"'float'", "float64", "0.123456789", "!more digits than a float holds"},
		{"['float','double']", "float64", "1.5", "000000c03f"},
		{"['float','double']", "float64", "0.1", "029a9999999999b93f"},
		{money, "decimal(2)", "12.5", "0a02e90edd00"},
		{money, "decimal(0)", "-100000000000", "12fa9438a1d29cf00000"},
		{money, "string", "'1e-9'", "0201"},
		{money, "string", "'1e999999999'", "!cannot hold"},
		{"{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':4,'scale':1}", "decimal(2)", "-1.5", "fffff1"},
		{"{'type':'bytes','logicalType':'decimal','precision':4,'scale':1}", "decimal(2)", "1.26", "!decimal(4,1) cannot hold 1.26"},
		{"{'type':'bytes','logicalType':'decimal','precision':4,'scale':1}", "int64", "1000", "!cannot hold 1000"},
		{colour, "string", "'GREEN'", "02"},
		{colour, "string", "'BLUE'", "!enum E cannot hold"},
		{logical("string", "uuid"), "string", "'7'", "!cannot hold"},
		{"{'type':'fixed','name':'F','size':2}", "bytes", "'/w=='", "!has 2 bytes, not 1"},
		{logical("long", "timestamp-millis"), "timestamp", "'1970-01-01T00:00:00.001Z'", "02"},
		{logical("long", "timestamp-millis"), "timestamp", "'1970-01-01T00:00:00.0015Z'", "!exactly"},
		{logical("long", "local-timestamp-nanos"), "timestamp", "'1969-12-31T23:00:00Z'", "00"},
		{logical("int", "date"), "timestamp", "'1970-01-01T23:00:00Z'", "02"},
		{logical("int", "date"), "timestamp", "'1970-01-02T00:00:00Z'", "!not midnight"},
		{"{'type':'map','values':['int','string']}", "json", "{'a':'b'}", "02026102026200"},
		{"{'type':'map','values':'int'}", "json", "[]", "!cannot hold an array"},
		{"['null'," + point + "]", "{x: int64|null, y: string|null}", "{}", "00"},

		{"'long'", "string", "''", "!the columns do not suit version 1 of subject t-value: column v: the Avro type long cannot hold values of string"},
		{point, "{y: string}", "{'y':''}", "!field x has neither a column nor a default"},
		{point, "{x: int64, y: string, z: bool|null}", "{'x':1,'y':''}", "!record P has no field z"},
	} {
		p := newTopic()
		p.add(record("{'name':'d','type':'int','default':5},{'name':'v','type':" + c.avro + "}"))
		e, err := p.encoder(t, "v: "+c.declared, options{"version": 1, "zone": time.FixedZone("", 3600)})
		var value []byte
		if err == nil {
			if value, err = e.Encode(nil, batch("v: "+c.declared, "{'v':"+c.value+"}"), 0); err != nil && value != nil {
				t.Errorf("%v: a row that failed has left %x", c, value)
			}
		}
		expect(t, c, strings.TrimPrefix(fmt.Sprintf("%x", value), "00000000010a"), err, c.want)
	}
}

func TestKeysNeverGetASecondSchema(t *testing.T) {
	p := newTopic()
	env := p.env()
	env.Key = true
	key := func(declared string, o options) (string, error) {
		e := must(formats["avro"].NewEncoder(columns(declared), registrytest.Config(o)))
		if err := codec.Open(t.Context(), e, env); err != nil {
			return "", err
		}
		return fmt.Sprintf("%x", must(e.Encode(nil, batch(declared, "{'id':1,'region':'a'}"), 0))), nil
	}
	for _, declared := range []string{"id: int64", "id: int64|null"} {
		got, err := key(declared, nil)
		expect(t, declared, got, err, "000000000102")
	}
	_, err := key("id: int64, region: string|null", nil)
	expectSetup(t, err, "would move keys to other partitions")

	p.Add("t-key", schemaType, `"long"`, nil)
	_, err = key("id: int64", nil)
	expectSetup(t, err, "key_format: {name: avro, version: 1}")
	got, err := key("id: int64", options{"version": 2})
	expect(t, "a plain key", got, err, "000000000202")
}

func BenchmarkEncodeTenFields(b *testing.B) {
	e, rows := must(newTopic().encoder(b, tenColumns, nil)), batch(tenColumns, fmt.Sprintf(tenValues, 7919))
	for value := []byte{}; b.Loop(); {
		value = must(e.Encode(value[:0], rows, 0))
	}
}
