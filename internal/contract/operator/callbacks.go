package operator

// Callbacks is a keyed operator that makes one call for each row, as those of millrace.Keyed do.
// A row that it fails has had no effect, so its record can be reprocessed.
type Callbacks interface {
	// SetArrival gives the time of the following rows, in microseconds, if the operator has no Plan.Timing.
	SetArrival(now int64)
	// Custom reports whether the calls run a user's code, which can change with any build. It needs no Open.
	Custom() bool
}
