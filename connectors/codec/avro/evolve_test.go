package avro

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/avroschema"
)

// A sink replaced its subject's milliseconds with microseconds and dropped the fields of other producers, and a new
// column that could not be null stopped it.
func TestASinkContinuesTheLatestVersion(t *testing.T) {
	field := func(avro string) string { return "{'name':'v','type':" + avro + "}" }
	millis, id := field(logical("long", "timestamp-millis")), "{'name':'id','type':'long'}"
	cents := field("{'type':'bytes','logicalType':'decimal','precision':18,'scale':2}")
	const same = ""
	for _, c := range []struct{ latest, declared, row, want, written string }{
		{millis, "v: timestamp", "{'v':1}", same, "{'v':'1970-01-01T00:00:00.001Z'}"},
		{field(logical("int", "date")), "v: timestamp", "{'v':'2026-01-01'}", same, "{'v':'2026-01-01'}"},
		{field("'long'"), "v: timestamp(s)", "{'v':5}", same, "{'v':5}"},
		{field(colour) + "," + id, "id: int64, v: string", "{'id':1,'v':'RED'}", same, "{'v':'RED','id':1}"},
		{field("['null','float']"), "v: float64", "{'v':21.7}", same, "{'v':21.7}"},
		{cents, "v: decimal(1)", "{'v':1.5}", same, "{'v':1.50}"},
		{"{'name':'v','type':'string','default':'EUR'}," + id, "id: int64", "{'id':1}", same, "{'v':'EUR','id':1}"},

		{id, "id: int64, v: int64", "{'id':1,'v':2}", id + ",{'name':'v','type':['null','long'],'default':null}", "{'id':1,'v':2}"},
		{millis + "," + id, "id: int64", "{'id':1}", "{'name':'v','type':['null'," + logical("long", "timestamp-millis") + "],'default':null}," + id, "{'v':null,'id':1}"},
		{"{'name':'v','type':'int','default':5,'doc':'d'}", "v: int64|null", "{}", "{'name':'v','type':['int','null'],'default':5,'doc':'d'}", "{'v':null}"},
		{"{'name':'v','type':'int','default':5}", "v: float64", "{'v':0.5}", "{'name':'v','type':'double','default':5}", "{'v':0.5}"},
		{field(charged) + ",{'name':'w','type':'shop.Charged'}", "v: {cents: int64}, w: {cents: int64, n: {a: bool}}", "{'v':{'cents':1},'w':{'cents':2,'n':{'a':true}}}",
			field("{'type':'record','name':'shop.Charged','fields':[{'name':'cents','type':'long'},{'name':'n','default':null,'type':['null',"+
				"{'type':'record','name':'ChargedN','fields':[{'name':'a','type':'boolean'}]}]}]}") + ",{'name':'w','type':'shop.Charged'}",
			"{'v':{'cents':1,'n':null},'w':{'cents':2,'n':{'a':true}}}"},

		{millis, "v: int64", "", "!column v: the subject has it as long (timestamp-millis), whose readers would misread the unit of long", ""},
		{millis, "v: float64", "", "!would misread", ""},
		{cents, "v: decimal(3)", "", "!has it as decimal(18,2)", ""},
		{field("'bytes'"), "v: decimal(2)", "", "!would misread", ""},
	} {
		p := newTopic()
		before := must(avroschema.Parse(p.add(record(c.latest)).Text, nil))
		e, err := p.encoder(t, c.declared, nil)
		if err != nil || c.row == "" {
			expect(t, c, "", err, c.want)
			continue
		}
		must(p.encoder(t, c.declared, nil)) // a second start changes nothing
		latest := must(p.Version(t.Context(), "t-value", codec.Latest))
		after, want := must(avroschema.Parse(latest.Text, nil)), "1"+before.Identity()
		if c.want != same {
			want = "2" + must(avroschema.Parse(quotes(record(c.want)), nil)).Identity()
		}
		expect(t, c, fmt.Sprint(latest.Version, after.Identity()), nil, want)
		if faults := append(after.CanRead(before), after.Faults()...); faults != nil {
			t.Errorf("%v: a registry refuses it: %q", c, faults)
		}
		value := must(e.Encode(nil, batch(c.declared, c.row), 0))
		text, err := must(newTranslator(latest)).AppendJSON(nil, value[len(framed(latest, nil)):])
		expect(t, c, string(text), err, quotes(c.written))
	}
}

func TestAPinnedVersionTakesWhatASinkWouldNotGuess(t *testing.T) {
	p := newTopic()
	p.add(oneField(logical("long", "timestamp-millis")))
	value, err := must(p.encoder(t, "v: int64", options{"version": "latest"})).Encode(nil, batch("v: int64", "{'v':1}"), 0)
	expect(t, "the record", fmt.Sprintf("%x", value), err, "000000000102")
}

func TestASinkKeepsAVersionWithReferences(t *testing.T) {
	p := newTopic()
	p.Add("t-value", schemaType, quotes(oneField("'P'")), map[string]string{"P": quotes(point)})
	value, err := must(p.encoder(t, "v: {x: int64}", nil)).Encode(nil, batch("v: {x: int64}", "{'v':{'x':1}}"), 0)
	expect(t, "the record", fmt.Sprintf("%x", value), err, "00000000010200")
}
