package operator

import (
	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators"
)

// BarrierEmitter is an operators.EpochFlusher that can tell whether FlushEpoch may emit rows if it is called now.
// Any other is assumed to.
type BarrierEmitter interface {
	EmitsAtBarrier() bool
}

// ChangeHolder is an ClockReader whose time can be ahead of its input.
type ChangeHolder interface {
	// HoldTable says whether FlushEpoch must put off the changes that unread input could prove wrong.
	HoldTable(bool)
}

// DueSearcher is an operator whose forecast is exact, at the cost of reading its state.
type DueSearcher interface {
	// SearchDue adds the waiting results to s. It is called like NextDue, and changes no state.
	SearchDue(s *forecast.Search) error
}

// WatermarkExpecter is the join of a dated table. It can drop the versions that the next watermark will pass.
type WatermarkExpecter interface {
	// ExpectWatermark gives the watermark that the inputs have reached, before Watermark can be called with it.
	ExpectWatermark(t int64)
}

// ClockReader is an operator with Plan.ReadsClock. Its times are those of the pipeline's clock, in microseconds.
type ClockReader interface {
	operators.EpochFlusher
	// SetClock sets the time as of which FlushEpoch emits the table. It precedes the first FlushEpoch, but can
	// follow rows. The time rises with each call, and is committed with the state. For a stream it stands
	// still in a rebuild, and is columnar.MaxTime at the end of bounded input.
	SetClock(now int64) error
	// NextChange returns a time before which the table stays as it is unless it gets a row. It follows FlushEpoch.
	NextChange() int64
}
