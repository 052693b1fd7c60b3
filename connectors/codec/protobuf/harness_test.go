package protobuf

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	"github.com/millrace/millrace/operators/columnar"
)

const header = `syntax = "proto3";
	import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
	import "google/protobuf/struct.proto"; import "confluent/type/decimal.proto"; import "confluent/meta.proto";`

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// topic is a topic with its registry.
type topic struct {
	testing.TB
	registry *registrytest.Registry
}

func newTopic(t testing.TB) topic { return topic{t, registrytest.New()} }

func (t topic) env() codec.Env { return codec.Env{Topic: "t", Registry: t.registry, Dir: "testdata"} }

// add registers a version. A text without a syntax is proto3, with the usual imports.
func (t topic) add(text string) *codec.Schema {
	if !strings.HasPrefix(text, "syntax") && !strings.HasPrefix(text, "edition") {
		text = header + text
	}
	return t.registry.Add("t-value", schemaType, text, nil)
}

func (t topic) openDecoder(schema string, want []string, options map[string]any) (codec.MessageDecoder, error) {
	d := must(language.Format().NewDecoder(must(columnar.ParseSchema(schema)), want, registrytest.Config(options)))
	return d.(codec.MessageDecoder), codec.Open(t.Context(), d, t.env())
}

func (t topic) decoder(schema string, options map[string]any) codec.MessageDecoder {
	return must(t.openDecoder(schema, nil, options))
}

func (t topic) openEncoder(schema *columnar.Schema, options map[string]any) (codec.Encoder, error) {
	e, err := language.Format().NewEncoder(schema, registrytest.Config(options))
	if err != nil {
		return nil, err
	}
	return e, codec.Open(t.Context(), e, t.env())
}

// newMessage returns an empty message of the library.
func newMessage(s *codec.Schema, name string) *dynamicpb.Message {
	return dynamicpb.NewMessage(must(must(parse(s)).find(name)).MessageDescriptor)
}

// payload has the library encode a message that is given in its text format.
func payload(s *codec.Schema, name, text string) []byte {
	m := newMessage(s, name)
	if err := (prototext.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(text), m); err != nil {
		panic(err)
	}
	return must(proto.MarshalOptions{AllowPartial: true, Deterministic: true}.Marshal(m))
}

// framed returns the record of a payload of the first message.
func framed(s *codec.Schema, payload []byte) []byte {
	return append(append(codec.AppendFrame(nil, s.ID), 0), payload...)
}

// rowOf returns the row of a record as JSON, or its error.
func rowOf(d codec.Decoder, record []byte) string { return outcome(d, d.Decode(record)) }

func outcome(d codec.Decoder, err error) string {
	b := d.Flush()
	if err != nil && b.Rows == 0 {
		return err.Error()
	}
	return jsonOf(b, 0)
}

func jsonOf(b *columnar.Batch, row int32) string {
	f, _ := codec.Lookup("json")
	return string(must(must(f.NewEncoder(b.Schema, registrytest.Config(nil))).Encode(nil, b, row)))
}

// batchOf returns rows that are given as JSON.
func batchOf(schema string, rows ...string) *columnar.Batch {
	f, _ := codec.Lookup("json")
	d := must(f.NewDecoder(must(columnar.ParseSchema(schema)), nil, registrytest.Config(nil)))
	for _, row := range rows {
		if err := d.Decode([]byte(row)); err != nil {
			panic(err)
		}
	}
	return d.Flush()
}

// check compares a row exactly, and an error by a part of its text.
func check(t testing.TB, what any, got, want string) {
	t.Helper()
	if got != want && (strings.HasPrefix(want, "{") || want == "" || !strings.Contains(got, want)) {
		t.Errorf("%v:\n got %s\nwant %s", what, got, want)
	}
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
