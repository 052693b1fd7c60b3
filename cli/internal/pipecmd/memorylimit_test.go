package pipecmd

import (
	"runtime/debug"
	"testing"
)

// TestHeapLimit: the process took up to 3.6 times state_memory, mostly as garbage.
func TestHeapLimit(t *testing.T) {
	const budget = 256 << 20
	if got := heapLimit(budget, budget+budget/4); got > budget*3/2+128<<20 {
		t.Errorf("a full budget and block cache have a limit of %d MiB", got>>20)
	}
	if got := heapLimit(budget, 8*budget); got < 9*budget {
		t.Errorf("a heap of 2 GiB has a limit of %d MiB", got>>20)
	}
	if got := uncollectableBytes(); got <= 0 {
		t.Errorf("%d bytes cannot be collected", got)
	}
	if userLimitsHeap() {
		t.Skip("the environment configures the collector")
	}
	before := debug.SetMemoryLimit(-1)
	stop := limitHeap(1 << 40)
	during := debug.SetMemoryLimit(-1)
	if stop(); during != heapLimit(1<<40, 0) || debug.SetMemoryLimit(-1) != before {
		t.Errorf("the limit was %d, then %d, and is now %d", before, during, debug.SetMemoryLimit(-1))
	}
}
