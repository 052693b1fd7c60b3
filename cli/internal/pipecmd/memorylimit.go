package pipecmd

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// heapAllowance is what the Go runtime may take beyond 1.5 times the state budget. The rest of
// the 128 MiB in docs/guide/workers.md is for the program's code, and for overshooting the soft limit.
const heapAllowance = 56 << 20

// heapTarget is the soft memory limit for the pipelines that run in this process.
var heapTarget struct {
	sync.Mutex
	stateBytes int64 // the sum of their budgets
}

// userLimitsHeap reports whether the user or an embedding program has configured the collector.
var userLimitsHeap = sync.OnceValue(func() bool {
	return os.Getenv("GOMEMLIMIT") != "" || os.Getenv("GOGC") != "" || debug.SetMemoryLimit(-1) != math.MaxInt64
})

// limitHeap makes the collector keep the process near a pipeline's state budget until stop is
// called. Left alone, it lets the heap grow to twice what is live.
func limitHeap(stateBytes int64) (stop func()) {
	if userLimitsHeap() {
		return func() {}
	}
	stateBytes = min(stateBytes, 1<<50) // against overflow
	adjustHeapLimit(stateBytes)
	stopAdjusting := every(200*time.Millisecond, func() { adjustHeapLimit(0) })
	return func() {
		stopAdjusting()
		adjustHeapLimit(-stateBytes)
	}
}

// adjustHeapLimit adds to the state budget of the process and sets the collector's limit.
func adjustHeapLimit(stateBytes int64) {
	heapTarget.Lock()
	defer heapTarget.Unlock()
	heapTarget.stateBytes += stateBytes
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetMemoryLimit(heapLimit(heapTarget.stateBytes, int64(live[0].Value.Uint64())))
}

// heapLimit stays above the live heap, which the built-in log's clients can raise at will. The
// collector would otherwise run without pause.
func heapLimit(stateBytes, liveBytes int64) int64 {
	if stateBytes == 0 {
		return math.MaxInt64
	}
	return max(stateBytes+stateBytes/2+heapAllowance, liveBytes+liveBytes/8+32<<20)
}
