package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// discoveryRun is the size of a measurement of discovery.
type discoveryRun struct {
	partitions int
	period     time.Duration
	requests   int
}

// discovery measures what an idle pipeline and its broker spend on looking for new partitions. That is too little
// to show in the time of a process. So it counts the pipeline's requests, and measures such a request by itself.
func discovery(ctx context.Context, b *fixture) error {
	runs := []discoveryRun{{12, 2 * time.Minute, 200}, {1000, 2 * time.Minute, 200}}
	if b.quick {
		runs = []discoveryRun{{2, 100 * time.Millisecond, 2}}
	}
	cl, err := b.kgoClient()
	if err != nil {
		return err
	}
	defer cl.Close()
	for number, r := range runs {
		requests := &metadataCounter{Cluster: b.session, topic: fmt.Sprint("in", number)}
		if err := b.topicOf(ctx, requests.topic, r.partitions); err != nil {
			return err
		}
		if err := r.idle(ctx, b, cl, number, requests); err != nil {
			return err
		}
		each, err := r.requestCost(ctx, client.New(client.FromKgo(cl), client.Options{}), requests.topic)
		if err != nil {
			return err
		}
		count := float64(requests.count.Load())
		b.report.Figures = append(b.report.Figures,
			figure{b.scenario, fmt.Sprintf("requests a minute for %d partitions", r.partitions), count / r.period.Minutes()},
			figure{b.scenario, "microseconds of processor time for each", float64(each.Microseconds())},
			figure{b.scenario, "millionths of a core", 1e6 * count * each.Seconds() / r.period.Seconds()})
	}
	return nil
}

// idle gives a pipeline one row, which starts its clock, and then counts its requests for the period.
func (r discoveryRun) idle(ctx context.Context, b *fixture, cl *kgo.Client, number int, requests *metadataCounter) (err error) {
	graph, err := dsl.Parse("bench.yaml", fmt.Appendf(nil, folderYAML, number), dsl.Catalog{})
	if err != nil {
		return err
	}
	c, err := runAlone(ctx, engine.Options{Graph: graph, Cluster: requests, StateDir: filepath.Join(b.data, "state", graph.Name)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	row := &kgo.Record{Topic: requests.topic, Value: []byte(`{"k":"k","n":1,"at":"2026-01-01T00:00:00Z"}`)}
	if err := cl.ProduceSync(ctx, row).FirstErr(); err != nil {
		return err
	}
	if err := c.await(ctx, func() bool { return c.reached(1, 0) }); err != nil {
		return err
	}
	requests.counting.Store(true)
	defer requests.counting.Store(false)
	return wait.For(ctx, r.period)
}

// requestCost returns the processor time of client and broker for one description of a topic, over TCP.
func (r discoveryRun) requestCost(ctx context.Context, c *client.Client, topic string) (time.Duration, error) {
	before := cpuTime()
	for range r.requests {
		if _, err := c.DescribeTopic(ctx, topic); err != nil {
			return 0, err
		}
		time.Sleep(10 * time.Millisecond) // an idle process must also wake its threads
	}
	return (cpuTime() - before) / time.Duration(r.requests), nil
}

// metadataCounter counts the requests for a topic's metadata.
type metadataCounter struct {
	client.Cluster
	topic    string
	counting atomic.Bool
	count    atomic.Int64
}

func (m *metadataCounter) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	isTopic := func(t kmsg.MetadataRequestTopic) bool { return t.Topic != nil && *t.Topic == m.topic }
	if r, ok := req.(*kmsg.MetadataRequest); ok && m.counting.Load() && slices.ContainsFunc(r.Topics, isTopic) {
		m.count.Add(1)
	}
	return m.Cluster.Request(ctx, req)
}
