package monitor

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/engine/internal/recent"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// The limits on a tap, in rows: more than a person can read.
const (
	tapRows = 100
	tapRate = 50 // per second
)

// Tap is a live sample of the rows on an edge: up to 50 per second, in bursts of up to 100. One
// goroutine at a time may use it.
type Tap struct {
	port    *tapPoint // nil once closed
	sampler *Sampler
	cursor  uint64
}

// Tap starts sampling an edge, or returns false if the graph has no such edge. The caller must
// Close the tap.
func (m *Monitor) Tap(e dsl.Edge) (*Tap, bool) {
	p, ok := m.ports[plan.PortOf(m.running.edge(e))]
	if !ok {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taps++; p.taps == 1 {
		s := newSampler(p, recent.Limit{Burst: tapRows, PerSecond: tapRate}, tapRate)
		p.tapped.Store(s)
		return &Tap{port: p, sampler: s}, true
	}
	s := p.tapped.Load()
	return &Tap{port: p, sampler: s, cursor: s.read(math.MaxUint64).Cursor}, true
}

// Next returns the rows since the previous call, or since the tap was opened. It does not wait.
func (t *Tap) Next() Sample {
	s := t.sampler.read(t.cursor)
	t.cursor = s.Cursor
	return s
}

// Close ends the tap. It may be called twice.
func (t *Tap) Close() {
	p := t.port
	if p == nil {
		return
	}
	t.port = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taps--; p.taps == 0 {
		p.tapped.Store(nil)
	}
}

// tapPoint is the part of a port that all shards of a worker share. The port's taps get the rows of all shards from it.
type tapPoint struct {
	edge   dsl.Edge
	render preview.Renderer
	tapped atomic.Pointer[Sampler] // nil while no Tap is open

	mu   sync.Mutex
	taps int // guarded by mu
}

// Port counts and samples the rows of one port over all its instances in a shard. The zero value only counts.
type Port struct {
	*tapPoint
	Rows, bytes atomic.Int64
}

// Observe counts the rows of b, samples them for the taps, and returns their number.
func (p *Port) Observe(b *columnar.Batch) int64 {
	rows := dbcopy.CountRows(b)
	p.Rows.Add(rows)
	p.bytes.Add(int64(preview.Size(b)))
	if p.tapPoint == nil {
		return rows
	}
	if s := p.tapped.Load(); s != nil {
		s.Offer(b)
		s.writer.Commit()
	}
	return rows
}
