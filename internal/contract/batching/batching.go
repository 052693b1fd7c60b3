// Package batching declares the options that sinks with an outbox share: batch, writers and max_backlog.
package batching

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/spec"
)

// Writers declares the option that sets OutboxPlan.Writers.
var Writers = spec.Field{Name: "writers", Type: spec.Int, Default: "1", Min: "1", Max: "64",
	Doc: "how many batches are sent at the same time; rows with the same `key` stay in order"}

// Fields declares the options, given the defaults of a batch and what it becomes: "a transaction".
func Fields(unit, rows, size, every string) []spec.Field {
	return []spec.Field{
		{Name: "batch", Type: spec.Mapping, Scalar: "rows", Doc: "the limits of " + unit, Fields: []spec.Field{
			{Name: "rows", Type: spec.Int, Default: rows, Min: "1", Max: "1000000", Doc: "the number of rows that fills it"},
			{Name: "size", Type: spec.Size, Default: size, Min: "1KiB", Max: "256MiB", Doc: "the size that fills it"},
			{Name: "every", Type: spec.Duration, Default: every, Min: "0s", Max: "1h", Doc: "how long a row waits for it to fill"},
		}},
		Writers,
		connectors.MaxBacklogField,
	}
}

// Plan returns an outbox whose deliveries are one batch each.
func Plan(cfg spec.Config) *connectors.OutboxPlan {
	batch := cfg.Get("batch").Sub
	return &connectors.OutboxPlan{
		Writers:    int(cfg.Get(Writers.Name).Int),
		MaxRows:    batch.Get("rows").Int,
		MaxBytes:   batch.Get("size").Int,
		Every:      batch.Get("every").Duration,
		MaxBacklog: cfg.Get(connectors.MaxBacklogField.Name).Int,
	}
}
