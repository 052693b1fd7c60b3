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
	if got := uncollectableBytes(); got <= 0 {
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
