package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	_ "github.com/millrace/millrace/connectors/codec/avro"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/spec"
)

// schemas is a registry that has the Avro records 1, 2 and 3, each of one long, and no subjects.
type schemas struct {
	codec.Registry
	down       atomic.Bool // for look-ups by ID
	registered []string
}

func (r *schemas) Schema(_ context.Context, id codec.SchemaID) (*codec.Schema, error) {
	field := map[int32]string{1: "n", 2: "n", 3: "id"}[id.Number]
	switch {
	case r.down.Load() && id.Number != 1:
		return nil, codec.ErrTransient
	case field == "":
		return nil, codec.ErrNoSchema
	}
	return &codec.Schema{ID: id.Number, Type: "AVRO", Text: fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"long"}]}`, field)}, nil
}

func (*schemas) Versions(context.Context, string) ([]*codec.Schema, error) {
	return nil, codec.ErrNoSubject
}

func (r *schemas) Register(_ context.Context, subject, schemaType, text string) (*codec.Schema, error) {
	r.registered = append(r.registered, subject)
	return &codec.Schema{ID: int32(len(r.registered)), Type: schemaType, Text: text}, nil
}

func (*schemas) Compatible(context.Context, string, string, string) error { return nil }

// avro returns a record of one small long, with its prefix.
func avro(id int32, n byte) []byte { return append(codec.AppendFrame(nil, id), 2*n) }

func withKeyFormat(cfg spec.Config) spec.Config {
	cfg.Values["key_format"] = spec.Value{Set: true, Sub: &spec.Config{Values: map[string]spec.Value{"name": {Text: "avro"}, "message": {}}}}
	return cfg
}

type rawRecord struct {
	key, value []byte
	headers    []client.Header
}

// readerOf writes records, and opens a source of them.
func readerOf(t *testing.T, in connectors.SourceInput, r codec.Registry, records ...rawRecord) connectors.Reader {
	t.Helper()
	c, ctx := cluster(t, kfake.SeedTopics(1, "t")), testwait.Context(t)
	p := client.New(c, client.Options{}).NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, rec := range records {
		if err := p.Append("t", 0, 1000, rec.key, rec.value, rec.headers...); err != nil {
			t.Fatal(err)
		}
	}
	in.Name, in.Format.Name = "in", "avro"
	plan, err := SourceSpec.Plan(in)
	if err = errors.Join(err, p.Flush(ctx)); err != nil {
		t.Fatal(err)
	}
	if _, ok := errors.AsType[*connectors.SetupError](plan.Check(ctx, connectors.Env{})); !ok {
		t.Error("the check passes without a registry")
	}
	s, err := plan.New(connectors.Env{}.WithService(c).WithService(r), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	reader, err := s.Open(ctx, connectors.Split{ID: "t/0"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return reader
}

func TestOutageOfTheRegistryKeepsThePosition(t *testing.T) {
	t.Parallel()
	registry := &schemas{}
	registry.down.Store(true)
	header := []client.Header{{Key: []byte(codec.ValueSchemaHeader), Value: codec.AppendFrame(nil, 2)}}
	r := readerOf(t, connectors.SourceInput{Config: config("t", "earliest"), Schema: schema(t, "n:int64")}, registry,
		rawRecord{value: avro(1, 10)}, rawRecord{value: []byte{22}, headers: header}, rawRecord{value: avro(9, 0)}, rawRecord{value: avro(1, 13)})
	var rows []string
	for failures := 0; failures < 3; {
		switch got, err := r.Read(testwait.Context(t)); {
		case errors.Is(err, connectors.ErrTransient):
			failures++
		case err != nil || got.AtEnd || got.Next[7] > 1:
			t.Fatalf("in the outage: %+v, %v", got, err)
		default:
			rows = append(rows, describe(t, got)...)
		}
	}
	registry.down.Store(false)
	rest, _ := drain(t, r)
	want := []string{"0:10", "1:11", "3:13", fmt.Sprintf("2!%s key : schema 9: %v", avro(9, 0), codec.ErrNoSchema)}
	if rows = append(rows, rest...); !slices.Equal(rows, want) {
		t.Errorf("read %q, want %q", rows, want)
	}
}

func TestTableTakesItsKeyFromTheRecordsKey(t *testing.T) {
	t.Parallel()
	in := connectors.SourceInput{Config: withKeyFormat(config("t", "earliest")), Schema: schema(t, "n:int64", "id:int64"), Table: true, Key: []string{"id"}}
	r := readerOf(t, in, &schemas{}, rawRecord{key: avro(3, 1), value: avro(1, 10)}, rawRecord{key: avro(3, 2), value: []byte("bad")},
		rawRecord{value: avro(1, 12)}, rawRecord{key: []byte("1"), value: avro(1, 13)}, rawRecord{key: avro(3, 5)})
	var rows, failures []string
	for atEnd := false; !atEnd; {
		got, err := r.Read(testwait.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		for i, b := 0, got.Batch; i < b.Rows; i++ {
			rows = append(rows, fmt.Sprintf("%s=%s %v", b.Cols[1].ValueStr(i), b.Cols[0].ValueStr(i), b.Back[i]))
		}
		for _, e := range got.Errors {
			failures = append(failures, fmt.Sprintf("%.21s", e.Err))
		}
		atEnd = got.AtEnd
	}
	if !slices.Equal(rows, []string{"1=10 false", "5=(null) true"}) || !slices.Equal(failures, []string{"it names no schema of", "the record has no key", "the record's key: it "}) {
		t.Errorf("read %q and %q", rows, failures)
	}
}

func TestKeyFormatNeedsAKey(t *testing.T) {
	cfg, json, s := withKeyFormat(config("t", "earliest")), connectors.Format{Name: "json"}, schema(t, "id:int64")
	_, stream := SourceSpec.Plan(connectors.SourceInput{Config: cfg, Format: json, Schema: s})
	_, feed := SourceSpec.Plan(connectors.SourceInput{Config: cfg, Format: connectors.Format{Name: "debezium"}, Schema: s, Table: true, Key: []string{"id"}})
	_, sink := SinkSpec.Plan(connectors.SinkInput{Config: cfg, Format: json, Schema: s})
	for _, err := range []error{stream, feed, sink} {
		if err == nil || !strings.Contains(err.Error(), "key_format") {
			t.Errorf("got %v", err)
		}
	}
}

func TestSinkWritesKeysWithASchemaAndTombstonesWithout(t *testing.T) {
	s, registry := schema(t, "n:int64", "id:int64"), &schemas{}
	plan, err := SinkSpec.Plan(connectors.SinkInput{Config: withKeyFormat(config("t", "earliest")), Format: connectors.Format{Name: "avro"},
		Schema: s, Table: true, Key: []spec.Value{{Text: "id"}}})
	if err != nil {
		t.Fatal(err)
	}
	env := connectors.Env{}.WithService(registry)
	if err := plan.Check(t.Context(), env); err != nil || registry.registered != nil {
		t.Fatalf("the check registered %q: %v", registry.registered, err)
	}
	sink, err := plan.Log(env)
	if err != nil {
		t.Fatal(err)
	}
	b, out := rows(s, []any{1, 7}, []any{2, 7}), &written{partitions: 1}
	b.Back = []bool{false, true}
	if err := errors.Join(sink.(connector.LogOpener).Open(t.Context()), sink.Write(b, out, nil)); err != nil {
		t.Fatal(err)
	}
	want := []string{fmt.Sprintf("t/0 now %s %s\x0e", avro(1, 7), avro(2, 1)), fmt.Sprintf("t/0 now %s ", avro(1, 7))}
	if !slices.Equal(out.records, want) || !slices.Equal(registry.registered, []string{"t-key", "t-value"}) {
		t.Errorf("wrote %q after registering %q", out.records, registry.registered)
	}
}
