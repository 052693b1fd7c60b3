package avro

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

func TestMapsComeBack(t *testing.T) {
	const declared = `labels: {"*": string|null}, stock: {"*": {n: int64, bins: {"*": [decimal(2)]}}}`
	rows := []string{"{'labels':{'a':null,'b':'x'},'stock':{'s':{'n':1,'bins':{'p':[1.50],'q':[]}}}}", "{'labels':{},'stock':null}"}
	p, b := newTopic(), batch(declared, rows...)
	e, d := must(p.encoder(t, declared, nil)), must(p.decoder(t, declared, nil))
	s := must(p.Version(t.Context(), "t-value", codec.Latest))
	if want := quotes("{'type':'map','values':['null','string']}"); !strings.Contains(s.Text, want) {
		t.Errorf("the schema %s lacks %s", s.Text, want)
	}
	for i, row := range rows {
		record := must(e.Encode(nil, b, int32(i)))
		text, err := must(newTranslator(s)).AppendJSON(nil, record[len(framed(s, nil)):])
		expect(t, "as any reader sees it", string(text), err, quotes(row))
		err = d.Decode(record)
		expect(t, "read back", show(d.Flush()), err, row)
	}
}

func TestReadingMaps(t *testing.T) {
	ofLongs := oneField("{'type':'map','values':'long'}")
	for _, c := range []struct{ schema, declared, payload, want string }{
		{ofLongs, `v: {"*": int64}`, "04 0262 02 0261 04 02 0262 06 00", "{'v':{'a':2,'b':3}}"}, // two blocks, and b twice
		{ofLongs, `v: {"*": int64}`, "04 0262 02 02", "!ends too soon"},
		{ofLongs, `v: {"*": int64}`, "02 02ff 02 00", "!UTF-8"},
		{ofLongs, `v: {"*": bool}`, "00", "!cannot be read as bool"},
		{oneField("{'type':'array','items':'long'}"), `v: {"*": int64}`, "00", `!cannot be read as {"*": int64}`},
	} {
		p := newTopic()
		s, got := p.add(c.schema), ""
		d, err := p.decoder(t, c.declared, nil)
		if err == nil {
			err = d.Decode(framed(s, unhex(c.payload)))
			got = show(d.Flush())
		}
		expect(t, c, got, err, c.want)
	}
}
