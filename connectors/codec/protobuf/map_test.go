package protobuf

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/connectors/codec"
)

func TestMapsComeBack(t *testing.T) {
	const schema = `labels: {"*": string}, stock: {"*": {n: int64, bins: {"*": [int64]}}}, many: [{"*": decimal(2)}]`
	const row = `{"labels":{"":"","b":"x"},"stock":{"s":{"n":0,"bins":{"p":[1],"q":[]}}},"many":[{"a":1.50},{}]}`
	tp, b := newTopic(t), batchOf(schema, row)
	record := must(must(tp.openEncoder(b.Schema, nil)).Encode(nil, b, 0))
	check(t, "read back", rowOf(tp.decoder(schema, nil), record), row)

	s := must(tp.registry.Version(t.Context(), "t-value", codec.Latest))
	m := newMessage(s, "")
	must(0, proto.Unmarshal(record[len(framed(s, nil)):], m))
	if labels := m.Descriptor().Fields().ByName("labels"); !labels.IsMap() || m.Get(labels).Map().Len() != 2 {
		t.Errorf("the library reads %v with\n%s", m, s.Text)
	}
	must(tp.openEncoder(b.Schema, nil))
	if again := must(tp.registry.Version(t.Context(), "t-value", codec.Latest)); again.Text != s.Text {
		t.Errorf("the same columns gave\n%s", again.Text)
	}
}

func TestReadingMaps(t *testing.T) {
	tp := newTopic(t)
	s := tp.add("message M { map<int32, string> names = 1; }")
	record := framed(s, append(payload(s, "", `names {key: 9 value: "old"} names {key: 10}`), payload(s, "", `names {key: 9 value: "new"}`)...))
	check(t, "numbers as keys", rowOf(tp.decoder(`names: {"*": string}`, nil), record), `{"names":{"10":"","9":"new"}}`)
	_, err := tp.openDecoder(`names: {"*": bool}`, nil, nil)
	check(t, "other values", text(err), "names.value")
}

func TestAMapHoldsNoNull(t *testing.T) {
	b := batchOf(`m: {"*": string|null}`, `{"m":{"a":null}}`)
	_, err := must(newTopic(t).openEncoder(b.Schema, nil)).Encode(nil, b, 0)
	check(t, "a null value", text(err), errNoPresence.Error())
}
