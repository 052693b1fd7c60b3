package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
)

const rewoundYAML = `pipeline: wide
sources:
  sales: {topic: {name: sales, end: latest}, schema: {n: int64, at: timestamp}, event_time: {field: at, out_of_order: 1s}}
operators:
  total: {from: sales, aggregate: {by: {bucket: n %% %d}, compute: {n: sum(n)}}}
sinks:
  total: {from: total, topic: total}
`

// rewindPartitions measures the commands that inspect every partition of a topic with little input. They should wait
// for no partition by itself.
func rewindPartitions(ctx context.Context, b *fixture) error {
	partitions := 500
	if b.quick {
		partitions = 5
	}
	halfway, err := writeSales(ctx, b, partitions)
	if err != nil {
		return err
	}
	options := func(buckets int, policy *engine.StatePolicy) engine.Options {
		graph, err := dsl.Parse("bench.yaml", fmt.Appendf(nil, rewoundYAML, buckets), dsl.Catalog{})
		if err != nil {
			panic(err)
		}
		return engine.Options{Graph: graph, Cluster: b.session, StateDir: filepath.Join(b.data, "state"), State: policy}
	}
	run := func(o engine.Options) error {
		p, err := engine.Open(o)
		if err != nil {
			return err
		}
		return errors.Join(p.Run(ctx), p.Close())
	}
	rebuild := &engine.StatePolicy{Rebuild: []string{"total"}}
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"the first run", func() error { return run(options(2, nil)) }},
		{"a plan of an edit", func() error { _, err := engine.PlanState(ctx, options(3, rebuild)); return err }},
		{"a run that rebuilds", func() error { return run(options(3, rebuild)) }},
		{"the preview of a rewind", func() error { _, err := engine.PlanRewind(ctx, options(3, nil), halfway); return err }},
		{"a rewind", func() error { return engine.Rewind(ctx, options(3, nil), halfway, engine.PauseInfo{}) }},
	} {
		began := time.Now()
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		b.report.Figures = append(b.report.Figures, figure{b.scenario, fmt.Sprintf("seconds for %s, %d partitions", step.name, partitions), time.Since(began).Seconds()})
	}
	return nil
}

// writeSales gives each partition four rows, and returns a time between the second and the third.
func writeSales(ctx context.Context, b *fixture, partitions int) (halfway time.Time, err error) {
	if err := b.topicOf(ctx, "sales", partitions); err != nil {
		return halfway, err
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	first := time.Now().Add(-time.Hour)
	for i := range 4 * partitions {
		ms := first.Add(time.Duration(i/partitions) * time.Minute).UnixMilli()
		if err := p.Append("sales", int32(i%partitions), ms, nil, fmt.Appendf(nil, `{"n":%d,"at":%d}`, i, ms)); err != nil {
			return halfway, err
		}
	}
	return first.Add(90 * time.Second), p.Flush(ctx)
}
