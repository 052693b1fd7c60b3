package avro

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

// After a string was widened to a union, its older records gave the number 123 for "123", and failed on "A-17".
func TestAJSONColumnMeansTheSameInAllVersions(t *testing.T) {
	const widened = "['string','long']"
	inList := func(t string) string { return "{'type':'array','items':" + oneField(t) + "}" }
	for _, c := range []struct {
		old, recent, declared string
		options               options
		value, want           string
	}{
		{"'string'", widened, "json", nil, "'123'", "'123'"},
		{"'string'", widened, "json", options{"version": 2}, "'A-17'", "'A-17'"},
		{"'string'", widened, "json", options{"version": 1}, "'123'", "123"},
		{"'string'", "['null','string']", "json", nil, "'123'", "123"},
		{inList("'string'"), inList(widened), "[{v: json}]", nil, "[{'v':'123'}]", "[{'v':'123'}]"},
		{charged, events, "json", nil, "{'__type':'shop.Charged','cents':7}", "{'__type':'shop.Charged','cents':7}"},
	} {
		p := newTopic()
		version := func(avro string) *codec.Schema {
			return p.add("{'type':'record','name':'Row','fields':[{'name':'w','type':" + avro + "}]}")
		}
		value, want := "{'w':"+c.value+"}", "{'w':"+c.want+"}"
		old := version(c.old)
		running := must(p.decoder(t, "w: "+c.declared, nil))
		_ = running.Decode(message(old, value))
		running.Flush()
		recent := version(c.recent)
		decoders := []codec.MessageDecoder{must(p.decoder(t, "w: "+c.declared, c.options))}
		if c.options == nil {
			decoders = append(decoders, running)
		}
		for _, d := range decoders {
			err := errors.Join(d.Decode(message(recent, value)), d.Decode(message(old, value)))
			expect(t, c, show(d.Flush()), err, want+" "+want)
		}
	}
}

// A column turned null without a word when a producer renamed its field without an alias.
func TestASchemaThatLacksAColumnWarnsOnce(t *testing.T) {
	p := newTopic()
	p.add(record("{'name':'amount','type':'long'},{'name':'tier','type':'int','default':1}"))
	renamed := p.add(record("{'name':'cents','type':'long','default':0}"))
	d := must(p.decoder(t, "amount: int64|null, tier: int64", options{"version": 1}))
	must(0, d.Decode(message(renamed, "{'cents':7}")))
	expect(t, "the warning", "", errors.New(codec.Warning(d)), "!schema 2 has no field for amount, so its records give null")
	must(0, d.Decode(message(renamed, "{'cents':7}")))
	expect(t, "the next warning", codec.Warning(d), nil, "")
}

func TestDefaultsComeFromTheSameRecordOfAUnion(t *testing.T) {
	p := newTopic()
	old := p.add(oneField(events))
	with := func(name, sign string) string {
		return "{'type':'record','name':'shop." + name + "','fields':[{'name':'sign','type':'int','default':" + sign + "}]}"
	}
	p.add(oneField("[" + with("Charged", "1") + "," + with("Refunded", "-1") + "]"))
	d := must(p.decoder(t, "v: {sign: int64}", options{"version": 2}))
	err := d.Decode(framed(old, unhex("02 0e")))
	expect(t, "a refund", show(d.Flush()), err, "{'v':{'sign':-1}}")
}
