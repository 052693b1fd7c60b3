package monitor

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
)

const (
	// ClockTolerance is how far a source's time of arrival can be ahead of the machine's clock without a warning.
	ClockTolerance = 10 * time.Second
	// A LossClock is recorded again every clockRenewal while the fault lasts, and expires after clockExpiry. So it also
	// disappears from the status if its worker ends.
	clockRenewal = 20 * time.Second
	clockExpiry  = 3 * clockRenewal
)

// WarnIfArrivalTimeAhead records a LossClock, and warns, if the time of arrival that a source gives its rows is more than
// ClockTolerance ahead of the machine's clock.
func (w *worker) WarnIfArrivalTimeAhead(source *dsl.Node, at time.Time) {
	now := time.Now()
	ahead := at.Sub(now)
	if ahead <= ClockTolerance {
		return
	}
	b, key := &w.losses, lossKey{source, LossClock}
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.entries[key]
	if last != nil && now.Sub(last.Last) < clockRenewal {
		return
	}
	begins := last == nil || ClockLossExpired(last.Loss, now)
	if begins {
		delete(b.entries, key)
	}
	text := fmt.Sprintf("its time of arrival, %s, is %v ahead of this machine's clock, so rows are misdated, for ten times that long; "+
		"if the clock is right now, stop all workers and run once with --drop-state %s, which sets the time back and keeps positions and totals",
		at.UTC().Format(time.RFC3339), ahead.Round(time.Second), source.Name)
	e := w.addLoss(Lost{Node: source, Kind: LossClock, Text: text}, now)
	w.Changed.Notify()
	if begins {
		w.logger.Warn(e.String())
	}
}

// ClockLossExpired reports whether a loss is a LossClock that has expired, because no worker has renewed it.
func ClockLossExpired(l Loss, now time.Time) bool {
	return l.Kind == LossClock && now.Sub(l.Last) > clockExpiry
}
