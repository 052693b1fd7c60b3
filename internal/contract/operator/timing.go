package operator

import "github.com/millrace/millrace/internal/contract/forecast"

// BarrierEmitter is an operators.EpochFlusher that can tell whether FlushEpoch may emit rows if it is called now.
// Any other is assumed to.
type BarrierEmitter interface {
	EmitsAtBarrier() bool
}

// ChangeHolder is an operators.ClockReader whose time can be ahead of its input.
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
