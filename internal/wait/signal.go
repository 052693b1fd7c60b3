package wait

// Signal wakes a goroutine that receives from it, without blocking the sender. Notifications coalesce.
type Signal chan struct{}

// NewSignal returns a Signal with no notification pending.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver, now or at its next receive.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
