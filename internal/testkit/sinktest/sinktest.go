// Package sinktest builds what the tests of a sink with an outbox need: its plan, rows and deliveries.
package sinktest

import (
	"context"
	"fmt"
	"iter"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	_ "github.com/millrace/millrace/operators/builtin" // a table source needs the verb table
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// ManyTables stands for the keys of a source with `tables`.
const ManyTables = " "

// manyTables is the origin of that source.
type manyTables struct{ dbcopy.Origin }

// Plan plans a sink from its keys in YAML, for rows that a source with the given keys reads.
func Plan(s *connectors.SinkSpec, source, sink string) (*connectors.SinkPlan, error) {
	verbs := &connectors.Registry{}
	if err := verbs.AddSink(s); err != nil {
		return nil, err
	}
	if err := verbs.AddSource(&connectors.SourceSpec{Name: "given", Formats: []string{"json"}, Default: "json",
		Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			open := func(connectors.Env, []string) (connectors.Source, error) { return nil, nil }
			if source == ManyTables {
				return &connectors.SourcePlan{Schema: dbcopy.Schema, Origin: manyTables{}, New: open}, nil
			}
			return &connectors.SourcePlan{Schema: in.Schema, Changes: true, New: open}, nil
		}}); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("pipeline: test\nsources:\n  rows: {given: {}, %s}\nsinks:\n  out: {from: rows, %s}\n", source, sink)
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	if err != nil {
		return nil, err
	}
	return g.Nodes[len(g.Nodes)-1].Sink, nil
}

// Open is Plan for a valid sink, and returns the sink of one partition.
func Open(t testing.TB, s *connectors.SinkSpec, env connectors.Env, source, sink string) connectors.OutboxSink {
	t.Helper()
	plan, err := Plan(s, source, sink)
	if err != nil {
		t.Fatal(err)
	}
	out, err := plan.Outbox.New(env)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = out.Close() })
	return out
}

// Rows decodes JSON objects. schema is in the notation of columnar.ParseSchema.
func Rows(t testing.TB, schema string, objects ...string) *columnar.Batch {
	t.Helper()
	parsed, err := columnar.ParseSchema(schema)
	if err != nil {
		t.Fatal(err)
	}
	json, _ := codec.Lookup("json")
	d, err := json.NewDecoder(parsed, nil, spec.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range objects {
		if err := d.Decode([]byte(object)); err != nil {
			t.Fatalf("%s: %v", object, err)
		}
	}
	return d.Flush()
}

// Delivery returns the first delivery of a new outbox, with the batches at the offsets from 0.
func Delivery(batches ...*columnar.Batch) connectors.Delivery {
	return connectors.Delivery{UID: connectors.NewUID(), To: int64(len(batches)),
		Read: func(_ context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
			return func(yield func(connectors.OutboxBatch, error) bool) {
				for at := from; at < to && yield(connectors.OutboxBatch{Batch: batches[at], Offset: at}, nil); at++ {
				}
			}
		}}
}

// Deliver makes one attempt, and returns the rejections as "offset/row: error".
func Deliver(t testing.TB, s connectors.OutboxSink, d connectors.Delivery) (rejected []string, err error) {
	err = s.Deliver(t.Context(), d, func(row connectors.RowID, err error) {
		rejected = append(rejected, fmt.Sprintf("%d/%d: %v", row.Offset, row.Row, err))
	})
	return rejected, err
}
