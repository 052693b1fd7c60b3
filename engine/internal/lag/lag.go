// Package lag measures how far a pipeline's commits are behind the end of a source.
package lag

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// interval is the time between measurements. For a topic, each measurement costs one request per broker.
	interval = time.Second
	// timeout is how long a source may take to answer before its lag becomes unknown.
	timeout = 5 * time.Second
	// outageAfter is how long measurements must fail to count as an outage. Most failovers are shorter.
	outageAfter = 10 * time.Second
	// Tolerance is the age up to which an upper bound stands for the age of a waiting record. A pipeline that keeps up
	// always has a few records waiting, and should not fetch them twice.
	Tolerance = 3 * time.Second
)

// Progress is how far a split has been committed.
type Progress struct {
	Position []byte // must not change afterwards
	// Time is when the last record was written or the reader last caught up. It is zero if unknown.
	Time time.Time
}

// Meter measures the lag of one source. It is safe for concurrent use.
//
// A reader learns a split's end with every fetch, but a stuck pipeline does not fetch, so its lag
// would freeze just when it matters. A Meter asks the source from its own goroutine.
//
// The oldest waiting record is no older than its predecessor, nor than the last time that its split had no lag. If
// that leaves more than Tolerance, the meter asks a connector.AgeReporter when the record was written.
type Meter struct {
	wake wait.Signal

	asking chan struct{} // a lock on source, held during a measurement
	source connectors.LagReporter

	mu      sync.Mutex
	splits  map[connectors.Split]Progress // nil while this worker does not read the source
	tracked time.Time                     // since when this worker reads the source; replaces an unknown Progress.Time
	known   bool
	rows    int64
	age     time.Duration
	open    connector.OpenTransaction
}

// NewMeter returns a meter whose lag is unknown.
func NewMeter(source connectors.LagReporter) *Meter {
	return &Meter{source: source, wake: wait.NewSignal(), asking: make(chan struct{}, 1)}
}

// Replace changes the source, or with nil removes it. The old source is not used after Replace returns.
func (m *Meter) Replace(source connectors.LagReporter) {
	m.asking <- struct{}{}
	defer func() { <-m.asking }()
	m.source = source
}

// Track sets the committed progress of all splits, and keeps the map. Nil makes the lag unknown.
func (m *Meter) Track(splits map[connectors.Split]Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.splits
	m.splits, m.known = splits, m.known && splits != nil
	for s, p := range was {
		m.advance(s, p.Time)
	}
	if was == nil {
		m.tracked = time.Now()
		m.wake.Notify()
	}
}

// Run measures until ctx is done. The lag is then unknown.
//
// It calls outage with the cause while the source keeps failing, and with nil whenever it answers.
func (m *Meter) Run(ctx context.Context, outage func(cause error)) {
	defer m.Track(nil)
	var failing time.Time // since when the measurements have been failing
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.ToTick(interval)):
		case <-m.wake:
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		switch tried, err := m.measure(ctx); {
		case !tried || ctx.Err() != nil:
			failing = time.Time{}
		case err == nil:
			failing = time.Time{}
			outage(nil)
		case time.Since(failing) >= outageAfter:
			outage(err)
		}
	}
}

// Lag returns the number of waiting records and the age of the oldest, as last measured.
func (m *Meter) Lag() (rows int64, age time.Duration, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.known {
		return 0, 0, false
	}
	return m.rows, m.age, true
}

// OpenTransaction returns the transaction that the records wait for, as last measured, or the zero value.
func (m *Meter) OpenTransaction() connector.OpenTransaction {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.known {
		return connector.OpenTransaction{}
	}
	return m.open
}

func (m *Meter) measure(ctx context.Context) (tried bool, err error) {
	m.asking <- struct{}{}
	defer func() { <-m.asking }()
	m.mu.Lock()
	splits := maps.Clone(m.splits)
	m.mu.Unlock()
	if splits == nil || m.source == nil {
		return false, nil
	}
	positions := make(map[connectors.Split][]byte, len(splits))
	for s, p := range splits {
		positions[s] = p.Position
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	asked := time.Now()
	waiting, err := m.source.Lag(ctx, positions)
	if err == nil {
		m.dateOldRecords(ctx, splits, waiting)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no answer within %v: %w", timeout, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known = err == nil && m.splits != nil
	m.rows = 0
	m.age = 0
	if !m.known {
		return true, err
	}
	if r, tells := m.source.(connector.TransactionReporter); tells {
		m.open = r.OpenTransaction()
	}
	for s, p := range splits {
		if waiting[s] <= 0 {
			m.advance(s, asked)
			continue
		}
		if p.Time.IsZero() {
			p.Time = m.tracked
		}
		m.rows, m.age = m.rows+waiting[s], max(m.age, asked.Sub(p.Time))
	}
	return true, nil
}

// dateOldRecords raises the times in splits to those of their waiting records. If the source cannot tell, the bounds stay.
func (m *Meter) dateOldRecords(ctx context.Context, splits map[connectors.Split]Progress, waiting map[connectors.Split]int64) {
	r, tells := m.source.(connector.AgeReporter)
	if !tells {
		return
	}
	var old []connectors.Split
	for s, p := range splits {
		if waiting[s] > 0 && time.Since(p.Time) > Tolerance {
			old = append(old, s)
		}
	}
	for s, written := range r.WaitingSince(ctx, old) {
		if p := splits[s]; written.After(p.Time) {
			splits[s] = Progress{p.Position, written}
		}
	}
}

// advance raises a split's Progress.Time.
func (m *Meter) advance(s connectors.Split, to time.Time) {
	if p, ok := m.splits[s]; ok && to.After(p.Time) {
		m.splits[s] = Progress{p.Position, to}
	}
}
