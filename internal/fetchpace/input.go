package fetchpace

import "time"

const (
	// steadyAfter is for how many intervals records must come without a gap of half an interval. Input with such gaps is
	// in batches already, like the commits of another pipeline, and holding it would only add latency.
	steadyAfter = 3
	// checkAfter is the number of intervals after which fetches go unheld for one, since held fetches see no gaps.
	checkAfter = 300
)

// Input decides whether to hold the next fetch from one broker. The zero value holds none.
type Input struct {
	Pacer *Pacer

	held      bool      // the last fetch was
	recordsAt time.Time // of the last response that had any
	holdFrom  time.Time
}

// Next takes note of a response. It returns the round that the next fetch belongs to, or nil if that goes at once.
// The caller owes the round a Done.
func (in *Input) Next(hasRecords, caughtUp bool) *Round {
	wasHeld := in.held
	in.held = false
	if in.Pacer == nil || !hasRecords {
		return nil
	}
	now, interval := time.Now(), in.Pacer.interval
	switch {
	case !wasHeld && now.Sub(in.recordsAt) > interval/2:
		in.holdFrom = now.Add(steadyAfter * interval)
	case now.Sub(in.holdFrom) > checkAfter*interval:
		in.holdFrom = now.Add(interval)
	}
	in.recordsAt = now
	if !caughtUp || now.Before(in.holdFrom) {
		return nil
	}
	in.held = true
	return in.Pacer.join()
}
