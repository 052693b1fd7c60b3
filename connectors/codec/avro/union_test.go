package avro

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

const (
	charged  = "{'type':'record','name':'shop.Charged','fields':[{'name':'cents','type':'long'}]}"
	refunded = "{'type':'record','name':'shop.Refunded','fields':[{'name':'cents','type':'long'}]}"
	events   = "[" + charged + "," + refunded + "]"
	colours  = "[" + colour + ",{'type':'enum','name':'Light','symbols':['AMBER','RED']}]"
)

// A refund was read like a charge, and then copied as one.
func TestACopyKeepsTheBranch(t *testing.T) {
	for _, c := range []struct{ avro, declared, payload, value, copied string }{
		{events, "json", "02 0e", "{'__type':'shop.Refunded','cents':7}", ""},
		{events, "{__type: string, cents: int64}", "02 0e", "{'__type':'shop.Refunded','cents':7}", ""},
		{events, "{cents: int64}", "02 0e", "{'cents':7}", "!fits both record shop.Charged and record shop.Refunded of a union; name one by the member __type"},
		{"[" + charged + "," + point + "]", "{__type: string, cents: int64|null, x: int64|null}", "02 02 00", "{'__type':'P','cents':null,'x':1}", ""},
		{"{'type':'array','items':" + events + "}", "json", "04 020e 000e 00", "[{'__type':'shop.Refunded','cents':7},{'__type':'shop.Charged','cents':7}]", ""},
		{"[" + charged + ",{'type':'record','name':'Z','fields':[]}]", "json", "02", "{'__type':'Z'}", ""},
		{"[" + charged + ",{'type':'record','name':'Z','fields':[{'name':'__type','type':'int'}]}]", "json", "02 02", "{'__type':'Z','value':{'__type':1}}", ""},
		{"['null','string'," + charged + "]", "json", "04 0e", "{'cents':7}", ""},
		{"[" + charged + ",{'type':'map','values':'long'}]", "json", "02 02 0a63656e7473 0e 00", "{'__type':'map','value':{'cents':7}}", ""},
		{"[" + charged + ",{'type':'map','values':'long'}]", "json", "02 02 0261 0e 00", "{'a':7}", ""},
		{colours, "json", "02 02", "{'__type':'Light','value':'RED'}", ""},
		{colours, "json", "02 00", "'AMBER'", ""},
		{colours, "string", "02 02", "'RED'", "!fits both enum E and enum Light"},
		{"['bytes','string']", "json", "02 0861626364", "'abcd'", ""},
		{"['string','bytes']", "json", "02 02ff", "{'__type':'bytes','value':'/w=='}", ""},
		{"[" + logical("int", "date") + ",'long']", "json", "02 0a", "5", ""},
		{"['double','string']", "json", "02 064e614e", "'NaN'", ""},
	} {
		for _, o := range []options{{"version": 1}, nil} {
			p := newTopic()
			in := framed(p.add(oneField(c.avro)), unhex(c.payload))
			d := must(p.decoder(t, "v: "+c.declared, nil))
			err := d.Decode(in)
			b := d.Flush()
			expect(t, c, show(b), err, "{'v':"+c.value+"}")
			out, err := must(p.encoder(t, "v: "+c.declared, o)).Encode(nil, b, 0)
			if c.copied == "" {
				c.copied = fmt.Sprintf("%x", in)
			}
			expect(t, c, fmt.Sprintf("%x", out), err, c.copied)
		}
	}
}

func TestAValueMustNameItsBranchIfSeveralHoldIt(t *testing.T) {
	for _, c := range []struct{ avro, declared, value, want string }{
		{events, "json", "{'cents':7}", "!name one by the member __type"},
		{events, "json", "{'cents':7,'__type':'Refunded'}", "020e"},
		{events, "json", "{'cents':7,'__type':'other.Refunded'}", "!cannot hold"},
		{colours, "json", "'RED'", `!{"__type": "E", "value": …}`},
		{refunded, "json", "{'cents':7,'__type':'shop.Refunded'}", "0e"},
		{charged, "json", "{'cents':7,'__type':'shop.Refunded'}", "!record shop.Charged cannot hold a shop.Refunded"},
		{charged, "{__type: string, cents: int64}", "{'cents':7,'__type':'shop.Refunded'}", "!record shop.Charged cannot hold a shop.Refunded"},
		{events, "{__type: string, cents: int64, x: int64|null}", "{'cents':7,'x':1,'__type':'Charged'}", "!shop.Charged has no field for column v.x"},
	} {
		p := newTopic()
		s := p.add(oneField(c.avro))
		out, err := must(p.encoder(t, "v: "+c.declared, options{"version": 1})).Encode(nil, batch("v: "+c.declared, "{'v':"+c.value+"}"), 0)
		expect(t, c, fmt.Sprintf("%x", out[min(len(out), len(framed(s, nil))):]), err, c.want)
	}
}

func TestTheTypeColumnNamesEachRecordsSchema(t *testing.T) {
	p := newTopic()
	charge, at := p.add(charged), p.add(point)
	d := must(p.decoder(t, "__type: string, cents: int64|null, x: int64|null", nil))
	must(0, d.Decode(message(charge, "{'cents':7}")))
	must(0, d.Decode(message(at, "{'x':1}")))
	expect(t, "the rows", show(d.Flush()), nil, "{'__type':'shop.Charged','cents':7,'x':null} {'__type':'P','cents':null,'x':1}")
	expect(t, "the warning", codec.Warning(d), nil, "")
}
