package memory

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync"
	"time"
)

// heapAllowance is what the Go runtime may take beyond 1.5 times the state budget. The rest of
// the 128 MiB in docs/guide/state.md is for the program's code, and for overshooting the soft limit.
const heapAllowance = 56 << 20

// heapTarget is the soft memory limit for the pipelines that run in this process.
var heapTarget struct {
	sync.Mutex
	stateBytes int64 // the sum of their budgets
	pace       pace
	live       liveHeap
}

// usesCgo reports whether Pebble allocates its block cache outside the Go heap.
var usesCgo = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"})
})

// userHeapLimit returns the limit that GOMEMLIMIT or an embedding program has set, or MaxInt64.
var userHeapLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// userLimitsHeap reports whether the user or an embedding program has configured the collector.
var userLimitsHeap = sync.OnceValue(func() bool {
	return os.Getenv("GOMEMLIMIT") != "" || os.Getenv("GOGC") != "" || userHeapLimit() != math.MaxInt64
})

// limitHeap adds to the state budget of the process, and makes the collector keep the process near it. Left
// alone, the collector lets the heap grow to twice what is live.
func limitHeap(stateBytes int64) {
	if userLimitsHeap() {
		return
	}
	heapTarget.Lock()
	defer heapTarget.Unlock()
	heapTarget.stateBytes += stateBytes
	quiet := heapTarget.pace.quiet(time.Now(), allocatedBytes())
	live, overhead := uncollectableBytes()
	confirmed := heapTarget.live.estimate(live)
	if !quiet { // a quiet process may not collect again for long
		live = confirmed
	}
	debug.SetMemoryLimit(heapLimit(heapTarget.stateBytes, live+overhead, quiet))
}

// A process is quiet once it has taken quietTime to allocate quietBytes.
const (
	quietTime  = 3 * time.Second
	quietBytes = 8 << 20
)

// pace follows how fast the process allocates.
type pace struct {
	since     time.Time
	allocated int64 // until then
	wasQuiet  bool
}

// quiet takes the bytes allocated so far, and reports whether the process is quiet.
func (p *pace) quiet(now time.Time, allocated int64) bool {
	switch {
	case allocated-p.allocated > quietBytes || p.since.IsZero():
		*p = pace{now, allocated, false}
	case now.Sub(p.since) >= quietTime:
		*p = pace{now, allocated, true}
	}
	return p.wasQuiet
}

func allocatedBytes() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// liveHeap estimates the live heap. A collection takes all that is allocated while it runs for live, and a
// table that grows counts twice. So the estimate rises only once a second collection confirms it.
type liveHeap struct{ last, before int64 }

// estimate takes the result of the latest collection.
func (h *liveHeap) estimate(marked int64) int64 {
	if marked != h.last {
		h.last, h.before = marked, h.last
	}
	return min(h.last, h.before)
}

// uncollectableBytes returns what counts against the limit and no collection can free: the live heap,
// and as overhead the gaps between its objects, stacks, and the runtime's own data.
func uncollectableBytes() (live, overhead int64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	bytes := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return bytes(0), bytes(1) - bytes(2) - bytes(3) - bytes(4)
}

// heapLimit stays above what cannot be collected, which an epoch or the built-in log's clients can
// raise at will. The collector would otherwise run without pause. A quiet process has little garbage to
// collect, so it keeps no room for much.
func heapLimit(stateBytes, uncollectable int64, quiet bool) int64 {
	if stateBytes == 0 {
		return math.MaxInt64
	}
	if quiet {
		return uncollectable + uncollectable/8 + 2*quietBytes
	}
	limit := stateBytes + stateBytes/2 + heapAllowance
	if usesCgo() {
		limit -= stateBytes/3 + 20<<20 // the block cache, memtables, and the gaps that malloc leaves
	}
	// Garbage gets little room while the limit is within reach, and more the further it is out of reach.
	room := uncollectable/16 + 8<<20
	room += min(max(uncollectable-limit-limit/4, 0), room+16<<20)
	return max(limit, uncollectable+room)
}
