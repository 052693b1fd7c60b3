package monitor

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// Gauge publishes the watermark of a chain.
type Gauge struct {
	at       atomic.Int64 // the last watermark below MaxTime
	released atomic.Bool  // the watermark has reached MaxTime
}

// NewGauge returns a gauge at MinTime.
func NewGauge() *Gauge {
	g := &Gauge{}
	g.Set(columnar.MinTime)
	return g
}

// Set publishes a watermark.
func (g *Gauge) Set(t int64) {
	if t == columnar.MaxTime {
		g.released.Store(true)
	} else {
		g.at.Store(t)
	}
}

// LeastOpenWatermark returns the lowest watermark of the chains that have not reached MaxTime, or MaxTime.
func LeastOpenWatermark(gauges []*Gauge) int64 {
	least := columnar.MaxTime
	for _, g := range gauges {
		if !g.released.Load() {
			least = min(least, g.at.Load())
		}
	}
	return least
}

// leastWatermark returns the lowest watermark of the chains that have not ended. If all have ended, it returns the
// highest watermark that any of them had before MaxTime.
func leastWatermark(gauges []*Gauge) time.Time {
	reached := columnar.MinTime
	for _, g := range gauges {
		reached = max(reached, g.at.Load())
	}
	return eventtime.Time(min(LeastOpenWatermark(gauges), reached))
}
