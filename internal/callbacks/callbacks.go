// Package callbacks tells the engine which keyed operators make one call for each row, such as those of millrace.Keyed.
package callbacks

// Operator is such an operator. A row that it fails has had no effect, so its record can be reprocessed.
type Operator interface {
	// SetArrival gives the time of the following rows, in microseconds, if the operator has no Plan.Timing.
	SetArrival(now int64)
	// Custom reports whether the calls run a user's code, which can change with any build. It needs no Open.
	Custom() bool
}
