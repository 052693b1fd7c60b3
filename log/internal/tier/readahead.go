package tier

import (
	"math"
	"sync"
	"time"
)

const (
	// aheadTime is how far loads run ahead of a partition's readers, at their recent rate. So a slow reader
	// holds no memory, and one that stops wastes little.
	aheadTime = 500 * time.Millisecond
	// maxAheadBytes allows about 1 GB/s from a store that answers after 30 ms.
	maxAheadBytes = 8 * loadBytes
)

// pace is a moving average of the rate at which a partition is read. It is safe for concurrent use.
type pace struct {
	mu    sync.Mutex
	bytes float64 // each counts less by a factor of e after half of aheadTime
	at    time.Time
	next  int64
}

// add counts bytes that end at the offset next. A share group reads one batch many times, which counts once.
func (p *pace) add(bytes int, next int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if next != p.next {
		p.bytes = p.recent() + float64(bytes)
		p.at, p.next = time.Now(), next
	}
}

// window returns how many bytes to load ahead.
func (p *pace) window() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(min(2*p.recent(), maxAheadBytes))
}

func (p *pace) recent() float64 {
	return p.bytes * math.Exp(-2*time.Since(p.at).Seconds()/aheadTime.Seconds())
}

// readAhead starts to load what follows, from block i of the first link on, for a reader that takes
// readBytes at once.
func (p *Partition) readAhead(links []Link, i, readBytes int) {
	window := p.pace.window()
	each := min(max(window/4, readBytes), loadBytes)
	for _, l := range links[:min(len(links), maxLoads)] {
		if l.Missing || int64(window) < min(l.Size, blockBytes) {
			return
		}
		x, err := p.index(l)
		if err != nil { // its blocks follow with a later read
			window -= int(l.Size)
		}
		for err == nil && i < len(x.blocks) {
			j, cached := p.t.blocks.extent(part{l.ID, i}, x.span(i, each))
			window -= x.size(i, j)
			if window < 0 || !cached && !p.t.blocks.prefetch(p.blocks(l, x, i, j)) {
				return
			}
			i = j
		}
		i = 0
	}
}
