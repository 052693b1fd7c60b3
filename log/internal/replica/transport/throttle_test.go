package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rate atomic.Int64
		rate.Store(1000)
		limit, sent := throttle{rate: rate.Load}, 0
		for start := time.Now(); time.Since(start) < 100*time.Second; {
			n := limit.wait(nil) + 300 // batches overshoot
			limit.charge(n)
			sent += n
		}
		if sent < 100_000 || sent > 101_000 {
			t.Errorf("%d bytes in 100 s at 1000 a second", sent)
		}

		// The operator lifts a throttle under which one batch would take a quarter of an hour.
		limit.charge(1 << 20)
		start := time.Now()
		time.AfterFunc(time.Second, func() { rate.Store(1 << 30) })
		if n := limit.wait(nil); n != maxReadBytes || time.Since(start) > 2*time.Second {
			t.Errorf("%d bytes after %v", n, time.Since(start))
		}
	})
}
