package wait

import (
	"math"
	"testing"
	"time"
)

func TestBackoffDoublesUpToMax(t *testing.T) {
	for _, b := range []Backoff{{5 * time.Millisecond, time.Second}, {time.Minute, time.Hour}, {1, 8}, {1, 9}, {3, 3}} {
		for n, want := 0, b.First; n < 200; n, want = n+1, min(2*want, b.Max) {
			if got := b.Delay(n); got != want {
				t.Fatalf("%v: delay %d is %v, want %v", b, n, got, want)
			}
		}
		if got := b.Delay(math.MaxInt); got != b.Max {
			t.Errorf("%v: the last delay is %v", b, got)
		}
	}
}
