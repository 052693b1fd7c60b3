// Package pipemetrics presents a pipeline's statistics to Prometheus.
package pipemetrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// statuses each have a series, so that none appears or vanishes when the status changes.
var statuses = []engine.Status{
	engine.StatusStarting, engine.StatusStandby, engine.StatusRestoring, engine.StatusRebuilding, engine.StatusRunning,
	engine.StatusRetrying, engine.StatusEnded, engine.StatusStopped, engine.StatusFailed,
}

// collector takes one snapshot of the statistics per scrape, and costs nothing in between.
//
//  1. Label values come from the pipeline file, never from rows, so the series are bounded.
//  2. An unknown value is absent rather than zero: no lag must not be confused with no answer.
type collector struct {
	graph *dsl.Graph
	stats func() engine.Stats
}

// New returns a collector for the pipeline g, whose statistics stats returns.
func New(g *dsl.Graph, stats func() engine.Stats) prometheus.Collector { return collector{g, stats} }

// Describe implements prometheus.Collector.
func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range families {
		ch <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s, name := c.stats(), c.graph.Name
	for _, one := range statuses {
		current := 0.0
		if one == s.Status {
			current = 1
		}
		emitter{ch, []string{name, string(one)}}.value(status, current)
	}
	collectPipeline(emitter{ch, []string{name}}, s)
	for i, n := range s.Nodes {
		collectNode(emitter{ch, []string{name, n.Kind.String(), n.Name}}, c.graph.Nodes[i], n)
	}
}

func collectPipeline(e emitter, s engine.Stats) {
	e.value(epoch, float64(s.Epoch))
	e.value(aborts, float64(s.Aborts))
	e.value(committedRows, float64(s.RowsIn))
	e.histogram(epochDuration, s.EpochDurations)
	e.histogram(commitDuration, s.CommitDurations)
	e.timestamp(lastCommit, s.LastCommit)
}

func collectNode(e emitter, node *dsl.Node, s engine.NodeStats) {
	e.value(rowsIn, float64(s.In))
	if s.Kind != dsl.Sink {
		e.value(rowsOut, float64(s.Out))
	}
	e.value(bytesIn, float64(s.BytesIn))
	e.value(bytesOut, float64(s.BytesOut))
	e.value(lateRows, float64(s.Late))
	e.value(failedRows, float64(s.Errors))
	e.value(tasks, float64(s.Tasks))
	e.value(busy, s.Busy.Seconds())
	e.value(idle, s.Idle.Seconds())
	e.value(backpressured, s.Backpressured.Seconds())
	e.timestamp(watermark, s.Watermark)
	if !s.Watermark.IsZero() {
		e.value(watermarkLag, time.Since(s.Watermark).Seconds())
	}
	if s.Lag.Known {
		e.value(lagRows, float64(s.Lag.Rows))
		e.value(lagTime, s.Lag.Time.Seconds())
	}
	if s.Kind == dsl.Operator && node.Op.Key != nil {
		e.value(stateBytes, float64(s.StateBytes))
		e.value(stateKeys, float64(s.StateKeys))
	}
}

// emitter sends samples with the same label values.
type emitter struct {
	ch     chan<- prometheus.Metric
	labels []string
}

func (e emitter) value(f *family, v float64) {
	kind := prometheus.GaugeValue
	if f.kind == counter {
		kind = prometheus.CounterValue
	}
	e.ch <- prometheus.MustNewConstMetric(f.desc, kind, v, e.labels...)
}

// timestamp sends t in Unix seconds, unless it is zero.
func (e emitter) timestamp(f *family, t time.Time) {
	if !t.IsZero() {
		e.value(f, float64(t.UnixMicro())/1e6)
	}
}

func (e emitter) histogram(f *family, h engine.Histogram) {
	buckets := make(map[float64]uint64, len(h.Buckets))
	for _, b := range h.Buckets {
		buckets[b.UpTo.Seconds()] = b.Count
	}
	e.ch <- prometheus.MustNewConstHistogram(f.desc, h.Count, h.Sum.Seconds(), buckets, e.labels...)
}
