package keyed

import (
	"time"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// rapidTimers is the longest interval at which a timer that sets itself again counts as rapid. Such timers would fall
// behind the clock if the engine needed a search for each firing, so SearchDue then reports all times from the timer
// on.
const rapidTimers = int64(2 * time.Second / time.Microsecond)

// NextDue implements operators.Forecaster.
func (o *operator) NextDue() int64 {
	if o.config.ByClock {
		return Never
	}
	return verb.DueAt(min(o.waiting.Earliest(), o.timerQueue.firstItem()), o.config.Lateness)
}

// SearchDue implements contract.DueSearcher.
func (o *operator) SearchDue(s *forecast.Search) error {
	if o.config.ByClock {
		return nil
	}
	lateness := o.config.Lateness
	if err := o.waiting.SearchDue(s, lateness); err != nil || o.timerQueue.firstItem() == Never {
		return err
	}
	entries := o.entries.At(0)
	cleaner, cleans := o.handler.(ResultForecaster)
	return statekey.SearchListed(s, o.timerQueue.items.At(0), entries, lateness, func(slot statestore.Slot) {
		switch e := entryAt(entries, slot); {
		case e.timer() > o.expiry(e): // the key expires before its timer fires
		case cleans:
			cleaner.EachResult(e.state(), func(t int64) { s.Add(verb.DueAt(t, lateness)) })
		case o.rapid:
			s.AddFrom(verb.DueAt(e.timer(), lateness))
		default:
			s.Add(verb.DueAt(e.timer(), lateness))
		}
	})
}
