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
	"github.com/millrace/millrace/internal/wait"
)

const patternYAML = `pipeline: %s
sources:
  in: {topic: %q, schema: {k: int64, n: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 1s}}
operators:
  total: {from: in, aggregate: {by: [k], window: {tumbling: 1m}, compute: {sum: sum(n)}}}
sinks:
  out: {from: total, topic: %[1]s-out}
`

// patternCost compares a pattern of many topics with one topic of as many partitions. Both sides include the log, and a
// backlog includes the pipeline's first start.
func patternCost(ctx context.Context, b *fixture) error {
	partitions, period := 200, 15*time.Second
	if b.quick {
		partitions, period = 4, 100*time.Millisecond
	}
	rows := b.rows / partitions * partitions
	if err := b.fillTenants(ctx, partitions, rows); err != nil {
		return err
	}
	var backlogs, idles []side
	for _, input := range []struct{ name, topic string }{{"a pattern", "tenant-*"}, {"one topic", "tenants"}} {
		var c *crew
		catchUp := func() (err error) {
			if c, err = b.startOn(ctx, input.topic); err != nil {
				return err
			}
			return c.await(ctx, func() bool { return c.reached(rows, 0) })
		}
		stop := func() error { return c.stop() }
		backlogs = append(backlogs, side{name: input.name + ", backlog", events: rows, run: catchUp, check: stop})
		idles = append(idles, side{
			name: input.name + ", idle ms", events: int(period.Milliseconds()), check: stop, profile: input.topic != "tenants",
			prepare: func() error { return errors.Join(catchUp(), wait.For(ctx, period/3)) },
			run:     func() error { return wait.For(ctx, period) },
		})
	}
	if err := b.compare(backlogs...); err != nil {
		return err
	}
	return b.compare(idles...)
}

// fillTenants writes the same rows to the partitions of the topic tenants, and to a topic tenant-N for each of them.
func (b *fixture) fillTenants(ctx context.Context, partitions, rows int) error {
	topics := make([]string, partitions)
	err := b.topicOf(ctx, "tenants", partitions)
	for i := range topics {
		topics[i] = fmt.Sprint("tenant-", i)
		err = errors.Join(err, b.topicOf(ctx, topics[i], 1))
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	for i := 0; i < rows && err == nil; i++ {
		tenant, row := i/(rows/partitions), i%(rows/partitions)
		value := fmt.Appendf(nil, `{"k":%d,"n":1,"at":%d}`, tenant, 1_700_000_000_000+100*int64(row))
		err = errors.Join(p.Append("tenants", int32(tenant), now, nil, value), p.Append(topics[tenant], 0, now, nil, value))
	}
	return errors.Join(err, p.Flush(ctx))
}

// startOn starts a new pipeline that reads a topic or a pattern.
func (b *fixture) startOn(ctx context.Context, topic string) (*crew, error) {
	name := b.unique("bench")
	graph, err := dsl.Parse("bench.yaml", fmt.Appendf(nil, patternYAML, name, topic), dsl.Catalog{})
	if err != nil {
		return nil, err
	}
	return runAlone(ctx, engine.Options{Graph: graph, Cluster: b.session, StateDir: filepath.Join(b.data, "state", name)})
}

// runAlone opens a pipeline, and runs it as a crew of one worker.
func runAlone(ctx context.Context, o engine.Options) (*crew, error) {
	p, err := engine.Open(o)
	if err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	c := &crew{workers: []*engine.Pipeline{p}, cancel: cancel, ended: make(chan error, 1)}
	c.running.Go(func() { c.ended <- p.Run(running) })
	return c, nil
}
