package eventtime

// Reason says what has last moved a watermark.
type Reason uint8

// The reasons.
const (
	Restored        Reason = iota + 1 // an earlier execution has committed the watermark
	OwnRows                           // the split's rows
	OtherSplits                       // the split is idle, and follows the other splits of its source
	OtherInputs                       // the whole source is idle, and follows another input of an operator
	SilenceClock                      // all inputs are idle, and the clock has passed a waiting result
	Upstream                          // the watermark of the pipeline that writes the topic
	StalledUpstream                   // that pipeline has stood still for so long that the split has stopped waiting for it
	JoinedStreams                     // the split is a quiet table, and follows the streams that are joined with it
	TableEvent                        // the table's snapshot has ended, or the table was truncated
	Arrival                           // the time of arrival
	MemoryPressure                    // the split has ended, and state is too large to keep windows open for it
	EndOfBackfill                     // a backfill has reached the watermark that the pipeline has committed
)

// skipsRows reports whether the reason moves a watermark past rows that are in order, and only delayed.
func (r Reason) skipsRows() bool {
	return r == OtherSplits || r == OtherInputs || r == SilenceClock || r == StalledUpstream
}

// Target is a watermark that a split may follow. Only this package can make one. The zero Target moves nothing.
type Target struct {
	watermark int64
	reason    Reason
}

// above reports whether the target would raise a watermark.
func (t Target) above(watermark int64) bool { return t.reason != 0 && t.watermark > watermark }

// higher returns the higher of two targets, or t if they are equal.
func (t Target) higher(other Target) Target {
	if t.reason == 0 || other.above(t.watermark) {
		return other
	}
	return t
}

// lower returns the lower of two targets, or t if they are equal.
func (t Target) lower(other Target) Target {
	if other.watermark < t.watermark && t.reason != 0 {
		return other
	}
	return t
}

// IdleAdvance is how far a watermark has last moved because its input had paused. The zero value is no advance.
type IdleAdvance struct{ From, To int64 }

// Explains reports whether a row that was late at a watermark would have been in time without the advance.
func (a IdleAdvance) Explains(eventTime, watermark int64) bool {
	return a.From < a.To && a.To == watermark && a.From <= eventTime
}

// watermarkState is a watermark with its cause. Its method raise is the only way to move it without a row.
type watermarkState struct {
	watermark int64
	reason    Reason
	advance   IdleAdvance
}

// Watermark returns the watermark, which is MinTime before the first row.
func (w *watermarkState) Watermark() int64 { return w.watermark }

// Reason returns what has last moved the watermark.
func (w *watermarkState) Reason() Reason { return w.reason }

// IdleAdvance returns the watermark's last advance for a pause of the input.
func (w *watermarkState) IdleAdvance() IdleAdvance { return w.advance }

// raise moves the watermark to a target that is higher. Idle advances without a row between them count as one.
func (w *watermarkState) raise(to Target) {
	if !to.above(w.watermark) {
		return
	}
	if to.reason.skipsRows() {
		if w.advance == (IdleAdvance{}) || w.advance.To != w.watermark {
			w.advance.From = w.watermark
		}
		w.advance.To = to.watermark
	}
	w.watermark, w.reason = to.watermark, to.reason
}
