// Package metrics provides cheap Prometheus instrumentation for the log. The request path
// only does atomic additions; all other work happens at scrape time.
//
//	var took metrics.Histogram
//	took.Observe(time.Since(began))
//
// Package log defines the actual metrics.
package metrics

import (
	"sync/atomic"
	"time"
)

// Bounds are a Histogram's bucket upper bounds, from a cache hit to a client timeout.
var Bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 500 * time.Millisecond, time.Second, 5 * time.Second,
}

// Histogram counts durations. Observe costs two atomic additions, cheap enough for every
// request. The zero value is ready and safe for concurrent use.
type Histogram struct {
	buckets [len(Bounds) + 1]atomic.Uint64 // not cumulative
	nanos   atomic.Int64
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	i := 0
	for i < len(Bounds) && d > Bounds[i] {
		i++
	}
	h.buckets[i].Add(1)
	h.nanos.Add(int64(d))
}

// Durations is a snapshot of a Histogram.
type Durations struct {
	// Count and Sum are the number and total of the observations.
	Count uint64
	Sum   time.Duration
	// Within holds the cumulative count for each of Bounds.
	Within [len(Bounds)]uint64
}

// Read returns a snapshot. A concurrent observation may be in Count and Within but not yet
// in Sum.
func (h *Histogram) Read() Durations {
	var d Durations
	d.Sum = time.Duration(h.nanos.Load())
	for i := range h.buckets {
		d.Count += h.buckets[i].Load()
		if i < len(d.Within) {
			d.Within[i] = d.Count
		}
	}
	return d
}
