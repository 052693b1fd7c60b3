package memory

import (
	"runtime/debug"
	"testing"
	"time"
)

// TestHeapLimit: the process took up to 3.6 times state_memory, mostly as garbage.
func TestHeapLimit(t *testing.T) {
	const budget = 256 << 20
	if got := heapLimit(budget, budget+budget/4, false); got > budget*3/2+128<<20 {
		t.Errorf("a full budget and block cache have a limit of %d MiB", got>>20)
	}
	if got := heapLimit(budget, 8*budget, false); got < 9*budget {
		t.Errorf("a heap of 2 GiB has a limit of %d MiB", got>>20)
	}
	if _, got := uncollectableBytes(); got <= 0 {
		t.Errorf("%d bytes cannot be collected", got)
	}
	if userLimitsHeap() {
		t.Skip("the environment configures the collector")
	}
	before := debug.SetMemoryLimit(-1)
	limitHeap(1 << 40)
	during := debug.SetMemoryLimit(-1)
	if limitHeap(-1 << 40); during != heapLimit(1<<40, 0, false) || debug.SetMemoryLimit(-1) != before {
		t.Errorf("the limit was %d, then %d, and is now %d", before, during, debug.SetMemoryLimit(-1))
	}
}

// TestLimitHoldsWhileItCan: at a budget of 64 MiB the process took 330, because each peak of the live heap
// raised the limit, and garbage filled the room.
func TestLimitHoldsWhileItCan(t *testing.T) {
	for _, budget := range []int64{64 << 20, 256 << 20, 4 << 30} {
		var live liveHeap
		limit := heapLimit(budget, 0, false)
		usual := limit * 84 / 100
		for i, marked := range []int64{usual, 2 * limit, 2 * limit, usual, 2 * limit} {
			if got := heapLimit(budget, live.estimate(marked), false); got != limit {
				t.Errorf("budget %d, look %d: the limit is %d MiB, want %d", budget>>20, i, got>>20, limit>>20)
			}
		}
		if got := heapLimit(budget, live.estimate(2*limit+1), false); got < 2*limit+limit/4 {
			t.Errorf("a heap that stays at %d MiB has a limit of %d", 2*limit>>20, got>>20)
		}
	}
}

// TestQuietHeap: twenty idle pipelines kept as much garbage as they had live memory.
func TestQuietHeap(t *testing.T) {
	var p pace
	now, allocated := time.Unix(1e9, 0), int64(0)
	for i, step := range []struct {
		bytes int64
		quiet bool
	}{{0, false}, {1 << 20, false}, {1 << 20, false}, {1 << 20, true}, {1 << 20, true}, {100 << 20, false}, {0, false}} {
		now, allocated = now.Add(time.Second), allocated+step.bytes
		if got := p.quiet(now, allocated); got != step.quiet {
			t.Errorf("second %d: quiet is %v", i, got)
		}
	}
	if got := heapLimit(5<<30, 80<<20, true); got <= 80<<20 || got > 120<<20 {
		t.Errorf("a quiet heap of 80 MiB has a limit of %d MiB", got>>20)
	}
}
