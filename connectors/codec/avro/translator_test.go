package avro

import (
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

func TestJSONBecomesAPayloadAndReturns(t *testing.T) {
	for _, c := range []struct{ avro, json, want string }{
		{"'bytes'", "'/w=='", ""},
		{"'float'", "0.1", ""},
		{"'double'", "'-Infinity'", ""},
		{"['float','double','long']", "9007199254740993", ""},
		{"['float','double']", "0.123456789", ""},
		{"'int'", "1.5", "!cannot hold 1.5"},
		{money, "-12345678901234567890.123456789", ""},
		{money, "0.0000000001", "!cannot hold"},
		{logical("bytes", "big-decimal"), "-1.28", ""},
		{logical("int", "date"), "'1969-12-31'", ""},
		{logical("long", "local-timestamp-millis"), "'2026-01-01T10:00:00.5'", ""},
		{logical("long", "timestamp-micros"), "'2026-01-01T10:00:00+01:00'", "'2026-01-01T09:00:00Z'"},
		{logical("long", "timestamp-micros"), "9223372036854775807", ""},
		{logical("long", "timestamp-nanos"), "'2026-01-01T10:00:00.123456789Z'", ""},
		{point, "{'x':1}", "{'x':1,'y':null}"},
		{point, "{'y':'a'}", "!field x is missing"},
		{point, "{'x':1,'z':1}", `!has no field "z"`},
		{point, "{'x':1,'y':2}", "!field y: the Avro type string cannot hold 2"},
		{point, "{'x':1} 2", "!text follows"},
		{"[" + point + "," + linked + "]", "{'next':{'next':null}}", "{'__type':'L','next':{'next':null}}"},

		// Avro's own notation, which other tools print, was refused.
		{point, "{'x':1,'y':{'string':'a'}}", "{'x':1,'y':'a'}"},
		{point, "{'x':1,'y':{'string':2}}", "!field y: the Avro type string cannot hold 2"},
		{point, "{'x':1,'y':{'int':2}}", "!cannot hold an object"},
		{events, "{'shop.Refunded':{'cents':7}}", "{'__type':'shop.Refunded','cents':7}"},
		{"['null'," + logical("long", "timestamp-millis") + "]", "{'long':1}", "'1970-01-01T00:00:00.001Z'"},
		{"['null','bytes']", "{'bytes':'abcd'}", "'YWJjZA=='"},
		{"['null',{'type':'map','values':'string'}]", "{'map':'a'}", ""},
		{"['null',{'type':'map','values':'string'}]", "{'map':{'k':'a'}}", "{'k':'a'}"},
		{money, `'\u0001'`, "0.000000001"},
		{money, "'0.0000000001'", "!cannot hold"},
		{"'bytes'", "'no Base64'", "!not Base64"},
	} {
		tr := must(newTranslator(&codec.Schema{Text: quotes(c.avro)}))
		text, err := tr.AppendPayload(nil, []byte(quotes(c.json)))
		if err == nil {
			text, err = tr.AppendJSON(nil, text)
		}
		if c.want == "" {
			c.want = c.json
		}
		if c.want[0] != '!' {
			c.want = quotes(c.want)
		}
		expect(t, c, string(text), err, c.want)
	}
}

func TestDeclaredColumns(t *testing.T) {
	for avro, want := range map[string]string{
		"'string'":                                           "{value: string}",
		oneField("['null'," + point + "]"):                   "{v: {x: int64|null, y: string|null}}",
		oneField(linked):                                     "{v: {next: json|null}}",
		oneField("['int','string']"):                         "{v: json}",
		oneField(money):                                      "{v: decimal(9)}",
		oneField(logical("int", "date")):                     "{v: date}",
		oneField("{'type':'map','values':" + point + "}"):    `{v: {"*": {x: int64, y: string|null}}}`,
		oneField("{'type':'map','values':['int','string']}"): `{v: {"*": json}}`,
		oneField(longs):                                      "{v: [int64]}",
		oneField("{'type':'array','items':" + point + "}"):   "{v: [{x: int64, y: string|null}]}",
		oneField("{'type':'bytes','logicalType':'decimal','precision':38,'scale':18}"): "{v: string}",
	} {
		expect(t, avro, must(must(newTranslator(&codec.Schema{Text: quotes(avro)})).Columns(nil)).String(), nil, want)
	}
}
