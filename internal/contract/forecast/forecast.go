// Package forecast finds exactly at which watermarks the waiting results of an operator.DueSearcher are due.
//
// operators.Forecaster is cheap, but may answer too early. That will not do for the clock of a silent source: whatever
// it adds to the watermark without a result only makes rows late.
package forecast

import "math"

// MaxFetched is how many keys a search reads from disk at most. Beyond that it uses AddFrom.
const MaxFetched = 100_000

// Search finds the watermarks on both sides of Until at which a result is due.
type Search struct {
	Until int64
	Last  int64 // the highest up to Until, or math.MinInt64
	Next  int64 // none above Until is lower; math.MaxInt64 if there is none
}

// New returns a search that has found nothing.
func New(until int64) *Search {
	return &Search{Until: until, Last: math.MinInt64, Next: math.MaxInt64}
}

// Add notes a result that a watermark emits.
func (s *Search) Add(watermark int64) {
	if watermark <= s.Until {
		s.Last = max(s.Last, watermark)
	} else {
		s.Next = min(s.Next, watermark)
	}
}

// AddFrom notes that a watermark, and any higher one, may emit a result.
func (s *Search) AddFrom(watermark int64) {
	s.Add(max(watermark, s.Until))
	s.Add(max(watermark, s.Until+1))
}

// Wants reports whether a result at a watermark, or at a higher one, can still change the outcome.
func (s *Search) Wants(watermark int64) bool { return watermark < s.Next }
