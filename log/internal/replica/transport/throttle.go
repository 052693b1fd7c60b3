package transport

import (
	"sync"
	"time"
)

// throttleSlice is the time whose worth of bytes is sent at once. A changed rate takes
// effect within it.
const throttleSlice = 100 * time.Millisecond

// throttle limits bytes per second. They are paid for afterwards, since a batch cannot be split.
type throttle struct {
	rate func() int64

	mu      sync.Mutex
	balance float64 // bytes; negative while in debt
	at      time.Time
}

// wait blocks until the debt is paid and returns how many bytes to send next. It returns
// 0 if done is closed first.
func (t *throttle) wait(done <-chan struct{}) int {
	for {
		rate := float64(max(t.rate(), 1))
		slice := rate * throttleSlice.Seconds()
		t.mu.Lock()
		now := time.Now()
		t.balance, t.at = min(t.balance+rate*now.Sub(t.at).Seconds(), slice), now
		debt := -t.balance
		t.mu.Unlock()
		if debt < 1 {
			return int(min(max(slice, 1), maxReadBytes))
		}
		select {
		case <-time.After(time.Duration(min(debt, slice)/rate*float64(time.Second)) + 1):
		case <-done:
			return 0
		}
	}
}

func (t *throttle) charge(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.balance -= float64(bytes)
}
