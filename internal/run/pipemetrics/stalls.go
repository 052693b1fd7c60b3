package pipemetrics

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// logWait is how long a scrape waits for the log. The other metrics matter most when the log is down.
const logWait = 2 * time.Second

// collectStalls reports the sources that keep the pipeline from writing. A result and the partition that holds it
// back can be on different workers, so it asks the log. s is this worker's statistics.
func (c collector) collectStalls(ch chan<- prometheus.Metric, s engine.Stats) {
	o, ok := c.overview()
	if !ok {
		return
	}
	if o.Stats != nil { // several shards
		s = *o.Stats
	}
	for _, n := range s.Nodes {
		if n.Kind != dsl.Source {
			continue
		}
		var waited, empty float64
		if i := slices.IndexFunc(s.Delays, func(d engine.Delay) bool { return d.Source == n.Name && d.Stalled }); i >= 0 {
			waited = s.Delays[i].For.Seconds()
		}
		if slices.ContainsFunc(o.EmptyTopics, func(t engine.EmptyTopic) bool { return t.Source == n.Name }) {
			empty = 1
		}
		e := emitter{ch, []string{c.graph.Name, n.Name}, ""}
		e.value(stalled, waited)
		e.value(emptyTopic, empty)
	}
}

// overview gives up after logWait. A Kafka client ignores the context while it connects, so the request can end later.
func (c collector) overview() (_ engine.Overview, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), logWait)
	defer cancel()
	found := make(chan engine.Overview, 1)
	go func() {
		defer close(found)
		if o, err := c.worker.Overview(ctx); err == nil {
			found <- o
		}
	}()
	select {
	case o, ok := <-found:
		return o, ok
	case <-ctx.Done():
		return engine.Overview{}, false
	}
}
