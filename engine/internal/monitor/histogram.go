package monitor

import "time"

// bucketsMs spans a commit to a local disk and a transaction that is about to time out.
var bucketsMs = [...]float64{1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000}

// Histogram is a distribution of durations, in the form that Prometheus uses.
type Histogram struct {
	Count   uint64
	Sum     time.Duration
	Buckets []Bucket // ascending; only Count includes the durations above the last
}

// Bucket counts the durations of at most UpTo, including those of lower buckets.
type Bucket struct {
	UpTo  time.Duration
	Count uint64
}

// histogram accumulates a Histogram. The zero value is empty.
type histogram struct {
	count   uint64
	sum     time.Duration
	buckets [len(bucketsMs)]uint64
}

func (h *histogram) add(d time.Duration) {
	h.count++
	h.sum += d
	for i := range h.buckets {
		if d <= bucketBound(i) {
			h.buckets[i]++
		}
	}
}

func (h *histogram) snapshot() Histogram {
	s := Histogram{Count: h.count, Sum: h.sum, Buckets: make([]Bucket, len(h.buckets))}
	for i, n := range h.buckets {
		s.Buckets[i] = Bucket{bucketBound(i), n}
	}
	return s
}

func bucketBound(i int) time.Duration { return time.Duration(bucketsMs[i] * float64(time.Millisecond)) }
