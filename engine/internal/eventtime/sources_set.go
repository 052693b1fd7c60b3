package eventtime

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// splitSet sums up the splits of a source or of a group, in all shards.
type splitSet struct {
	tracked   []*Progress // the splits of this shard
	actives   int         // how many tracked splits are active
	elsewhere Summary     // the splits of other shards, as of their last barriers

	highest int64     // the highest watermark of a stream's split
	paused  bool      // the set was silent at some time since a row last raised highest
	resumed time.Time // when a row last ended such a pause
	history history
}

func newSplitSet() splitSet { return splitSet{elsewhere: NoSplits, highest: columnar.MinTime} }

// silent reports whether no split is active.
func (s *splitSet) silent() bool { return s.actives == 0 && s.elsewhere.Active == columnar.MaxTime }

// leastActive returns the lowest watermark of an active split, or MaxTime.
func (s *splitSet) leastActive() int64 {
	return min(leastOf(s.tracked, (*Progress).active), s.elsewhere.Active)
}

// record applies a change in the number of active splits, and the watermark of some split.
func (s *splitSet) record(woken int, watermark int64, now time.Time) {
	s.actives += woken
	if watermark > s.highest && watermark != columnar.MaxTime {
		s.highest = watermark
		s.history.add(now, watermark)
		if s.paused && !s.silent() {
			s.paused, s.resumed = false, now
		}
	}
	s.paused = s.paused || s.silent()
}

// continueFrom takes over what the last execution knew, apart from the watermarks that it has not committed.
func (s *splitSet) continueFrom(was *splitSet) {
	s.paused, s.resumed = was.paused, was.resumed
	kept := slices.DeleteFunc(slices.Clone(was.history.entries), func(e historyEntry) bool { return e.watermark > s.highest })
	s.history.entries = append(kept, s.history.entries...)
}

// history remembers a rising watermark for some time.
type history struct {
	span    time.Duration
	entries []historyEntry // oldest first
}

// historyEntry says that the watermark was reached no later than at.
type historyEntry struct {
	at        time.Time
	watermark int64
}

// historySteps is about how many entries a history has at most.
const historySteps = 64

func (h *history) add(now time.Time, watermark int64) {
	if last := len(h.entries) - 1; last >= 0 && !now.After(h.entries[last].at) {
		h.entries[last].watermark = max(h.entries[last].watermark, watermark)
		return
	}
	for len(h.entries) > 1 && now.Sub(h.entries[1].at) >= h.span {
		h.entries = slices.Delete(h.entries, 0, 1)
	}
	h.entries = append(h.entries, historyEntry{now.Add(h.span / historySteps), watermark})
}

// at returns the watermark at a time within the span, or the watermark of shortly before.
func (h *history) at(t time.Time) int64 {
	for _, e := range slices.Backward(h.entries) {
		if !e.at.After(t) {
			return e.watermark
		}
	}
	return columnar.MinTime
}
