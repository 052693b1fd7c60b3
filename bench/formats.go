package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/connectors/codec"

	_ "github.com/millrace/millrace/connectors/file"
)

// A format scenario reads ten flat fields in one format, and compares that with reading the same rows as
// JSON.
type format struct {
	name string
	// files says that the format and its JSON are read from files, and not from a topic.
	files bool
}

var formatScenarios = []scenario{
	{"avro", format{name: "avro"}.run},
	{"protobuf", format{name: "protobuf"}.run},
	{"parquet", format{name: "parquet", files: true}.run},
}

var tenFields = stream{"ten", events.TenFields}

const tenFieldsSource = `
pipeline: %s
sources:
  bids:
    VERB: %s
    format: FORMAT
    schema: {category: int64, auction: int64, bidder: int64, price: int64, channel: string, url: string,
      dateTime: timestamp(ms), extra: string, hot: bool, rate: float64}
`

// readsAll writes one row in a hundred, whole, so that every field of every row is decoded.
const readsAll = `
operators:
  few: {from: bids, filter: category == 0}
sinks:
  out: {from: few, topic: %s, format: json}
`

func (f format) run(ctx context.Context, b *fixture) error {
	input, err := f.jsonInput(ctx, b)
	if err != nil {
		return err
	}
	same := &outputChecker{b: b}
	json := comparison{yaml: f.source("json") + readsAll}.millrace(ctx, b, "json", input, b.rows, exactlyOnce, same)
	if _, known := codec.Lookup(f.name); !known {
		return b.compare(json)
	}
	if input, err = f.convert(ctx, b, input); err != nil {
		return fmt.Errorf("write the input: %w", err)
	}
	json.profile = false
	return b.compare(comparison{yaml: f.source(f.name) + readsAll}.millrace(ctx, b, f.name, input, b.rows, exactlyOnce, same), json)
}

// source returns the start of a pipeline that reads the format of a name.
func (f format) source(name string) string {
	verb := "topic"
	if f.files {
		verb = "file"
	}
	return strings.NewReplacer("VERB", verb, "FORMAT", name).Replace(tenFieldsSource)
}

// jsonInput writes the rows as JSON, and returns their topic or file.
func (f format) jsonInput(ctx context.Context, b *fixture) (string, error) {
	if !f.files {
		return b.input(ctx, tenFields, b.rows)
	}
	file, err := os.Create(filepath.Join(b.data, "ten.jsonl"))
	if err != nil {
		return "", err
	}
	w := bufio.NewWriter(file)
	for i := range b.rows {
		_, _ = w.Write(append(tenFields.event(w.AvailableBuffer(), i), '\n')) // Flush reports an error
	}
	return file.Name(), errors.Join(w.Flush(), file.Close())
}

// convert has a sink write the JSON input in the format, and returns its topic or a pattern of its files.
func (f format) convert(ctx context.Context, b *fixture, input string) (string, error) {
	if !f.files {
		topic, err := b.output(ctx)
		if err != nil {
			return "", err
		}
		c := comparison{yaml: f.source("json") + "sinks: {out: {from: bids, topic: %s, format: " + f.name + "}}"}
		return topic, b.millrace(ctx, c, input, topic, b.rows, exactlyOnce)
	}
	dir := filepath.Join(b.data, f.name)
	yaml := f.source("json") + "sinks: {out: {from: bids, directory: %q, format: " + f.name + "}}"
	p, closer, err := b.open(fmt.Sprintf(yaml, b.unique("convert"), input, dir), exactlyOnce, "")
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "*."+f.name), errors.Join(p.Run(ctx), closer())
}
