package avro

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// In these tests, ' stands for " in schemas and JSON.

type options = map[string]any

func quotes(text string) string { return strings.ReplaceAll(text, "'", `"`) }

func record(fields string) string { return "{'type':'record','name':'R','fields':[" + fields + "]}" }

// oneField returns a record with the field v.
func oneField(avroType string) string { return record("{'name':'v','type':" + avroType + "}") }

func logical(base, name string) string { return "{'type':'" + base + "','logicalType':'" + name + "'}" }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// formats holds the built-in formats by name.
var formats = map[string]*codec.Format{}

// The tests run as a program with its own format avro, which debezium must not depend on.
func init() {
	for _, f := range codec.List() {
		formats[f.Name] = f
	}
	codec.Register(&codec.Format{Name: "avro"})
}

func columns(text string) *columnar.Schema { return must(columnar.ParseSchema(text)) }

func unhex(text string) []byte { return must(hex.DecodeString(strings.ReplaceAll(text, " ", ""))) }

// topic is the topic t with its registry.
type topic struct{ *registrytest.Registry }

func newTopic() topic { return topic{registrytest.New()} }

func (p topic) env() codec.Env { return codec.Env{Topic: "t", Registry: p.Registry} }

func (p topic) add(schema string) *codec.Schema {
	return p.Add("t-value", schemaType, quotes(schema), nil)
}

func (p topic) decoder(t testing.TB, declared string, o options) (codec.MessageDecoder, error) {
	d := must(formats["avro"].NewDecoder(columns(declared), nil, registrytest.Config(o)))
	return d.(codec.MessageDecoder), codec.Open(t.Context(), d, p.env())
}

func (p topic) encoder(t testing.TB, declared string, o options) (codec.Encoder, error) {
	e := must(formats["avro"].NewEncoder(columns(declared), registrytest.Config(o)))
	return e, codec.Open(t.Context(), e, p.env())
}

func framed(s *codec.Schema, payload []byte) []byte {
	return append(codec.AppendFrame(nil, s.ID), payload...)
}

// message returns a value of a schema with its prefix.
func message(s *codec.Schema, json string) []byte {
	return must(must(newTranslator(s)).AppendPayload(framed(s, nil), []byte(quotes(json))))
}

// batch returns rows that are given as JSON.
func batch(declared string, rows ...string) *columnar.Batch {
	d := must(formats["json"].NewDecoder(columns(declared), nil, registrytest.Config(options{"time_format": "epoch"})))
	for _, row := range rows {
		must(0, d.Decode([]byte(quotes(row))))
	}
	return d.Flush()
}

// show returns the rows of a batch as JSON.
func show(b *columnar.Batch) string {
	e := must(formats["json"].NewEncoder(b.Schema, spec.Config{}))
	var rows []string
	for row := range b.Selected() {
		rows = append(rows, strings.ReplaceAll(string(must(e.Encode(nil, b, row))), `"`, "'"))
	}
	return strings.Join(rows, " ")
}

// expect compares a result with want, or if that begins with !, the error with the rest.
func expect(t *testing.T, what any, got string, err error, want string) {
	t.Helper()
	part, fails := strings.CutPrefix(want, "!")
	if fails && (err == nil || !strings.Contains(err.Error(), part)) || !fails && (err != nil || got != want) {
		t.Errorf("%v:\n got %s, %v\nwant %s", what, got, err, want)
	}
}

func expectSetup(t *testing.T, err error, want string) {
	t.Helper()
	if _, ok := errors.AsType[*codec.SetupError](err); !ok || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want a SetupError with %q", err, want)
	}
}
