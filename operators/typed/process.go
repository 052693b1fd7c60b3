package typed

// Process is the logic of a keyed operator.
//
// Without event time, Row gets each row as it arrives, in the order of its partition, and timers follow the clock.
// With event time, the callbacks get each key's rows and timers merged in that order: rows of one time by source,
// partition and offset, and after a timer of that time. If they depend only on their arguments, the operator is then exact.
//
// A callback that returns an error or panics produces an error row, and its changes to state and timer and its
// results are discarded. Timer's own timer does not fire again. After a crash or the failure of another call, a
// call can be repeated; only the last one has an effect.
type Process[In, State, Out any] struct {
	// Row is called for each row that is not late.
	Row func(k *Key[State, Out], row In) error
	// Timer is called when time reaches the key's timer, which is then no longer set. It may be nil if no
	// timer is ever set. All timers fire at the end of bounded input. One that sets itself 1000 times there
	// fails unless the node has expire, and so does one that sets itself as often to its own time. A timer
	// after its key's expiry does not fire, and adds to the counter expired_timers.
	Timer func(k *Key[State, Out]) error
	// Migrate converts the State of the previous program. A State that has only gained fields needs none.
	Migrate Migration[State]
	// CacheState keeps a large state decoded from one call to the next, so that a long list costs no more for each
	// row than a short one. Without it, each call gets a copy of the stored state. The results are the same only if
	// the callbacks do two duties:
	//
	//   - State shares no slice, map or pointer with anything else, such as the configuration or another of its fields.
	//   - Its times are in UTC, as UTC() returns them.
	//
	// It has no effect on a State with a skipped field, which each call must find zero.
	CacheState bool
}

// Process2 is a [Process] with two inputs, which share each key's state and timer. It uses event time if both have one.
// Otherwise each partition keeps its order, and the inputs have none between them.
type Process2[Left, Right, State, Out any] struct {
	// Left and Right are called for the rows of the inputs left and right.
	Left  func(k *Key[State, Out], row Left) error
	Right func(k *Key[State, Out], row Right) error
	// Timer, Migrate and CacheState are as in [Process].
	Timer      func(k *Key[State, Out]) error
	Migrate    Migration[State]
	CacheState bool
}
