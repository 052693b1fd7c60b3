package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/connector"
)

// WatermarkStatus is what one or more shards know of the results that wait for a watermark, and of the splits that
// determine that watermark.
//
// A result and the split that holds it back can be in different shards, and a shard without input reports nothing new.
// So shards report facts that stay true, and the reader of the reports derives each Delay from those facts. A
// WatermarkStatus is not modified once it is published.
type WatermarkStatus struct {
	Needs   []Need                            `json:"needs,omitempty"`
	Sources map[string]eventtime.SourceStatus `json:"sources,omitempty"`
	// Transactions holds, by source, the oldest open transaction that blocks the source from reading further.
	Transactions map[string]connector.OpenTransaction `json:"transactions,omitempty"`
	// Clocks holds, by source, a filter whose now() cannot advance, or a lookup that cannot join, until that source has read
	// its backlog.
	Clocks map[string]ClockWait `json:"clocks,omitempty"`
}

// ClockWait records that an operator's now() waits for a source, which has had unread input from the time Since on.
type ClockWait struct {
	Operator string    `json:"operator"`
	Since    time.Time `json:"since"`
	Lookup   bool      `json:"lookup,omitempty"` // the operator's rows wait instead, for its table
}

// Need is the watermark that a source must reach for an operator's next result.
type Need struct {
	Operator  string    `json:"operator"`
	Source    string    `json:"source"`
	Watermark int64     `json:"watermark"`
	Since     time.Time `json:"since"`
}

// Add merges the status of further splits into the status of their source.
func (f *WatermarkStatus) Add(source string, s eventtime.SourceStatus) {
	if f.Sources == nil {
		f.Sources = map[string]eventtime.SourceStatus{}
	}
	if o, known := f.Sources[source]; known {
		s = s.With(o)
	}
	f.Sources[source] = s
}

// AddClock records a wait for a source, unless an earlier one is known.
func (f *WatermarkStatus) AddClock(source string, w ClockWait) {
	if f.Clocks == nil {
		f.Clocks = map[string]ClockWait{}
	}
	if o, known := f.Clocks[source]; !known || w.Since.Before(o.Since) {
		f.Clocks[source] = w
	}
}

// with returns the combined status of two sets of shards. It modifies neither.
func (f WatermarkStatus) with(o WatermarkStatus) WatermarkStatus {
	sum := WatermarkStatus{slices.Concat(f.Needs, o.Needs), maps.Clone(f.Sources), maps.Clone(f.Transactions), map[string]ClockWait{}}
	maps.Copy(sum.Clocks, f.Clocks)
	maps.Copy(sum.Clocks, o.Clocks)
	for name, t := range o.Transactions {
		sum.addTransaction(name, t)
	}
	for name, s := range o.Sources {
		sum.Add(name, s)
	}
	return sum
}

// SetWatermarkStatus publishes the shard's status at a barrier, if it has changed. It sets each Need's Since to the time
// at which that need was first published.
func (p *Progress) SetWatermarkStatus(f WatermarkStatus) {
	was := p.watermarkStatus.Load()
	f.Transactions = p.openTransactions()
	for i := range f.Needs {
		n := &f.Needs[i]
		n.Since = time.Now()
		for _, o := range was.Needs {
			if o.Operator == n.Operator && o.Source == n.Source && o.Watermark == n.Watermark {
				n.Since = o.Since
			}
		}
	}
	if !slices.Equal(f.Needs, was.Needs) || !maps.Equal(f.Sources, was.Sources) || !maps.Equal(f.Transactions, was.Transactions) || !maps.Equal(f.Clocks, was.Clocks) {
		p.watermarkStatus.Store(&f)
		p.WatermarkStatusChanges.Add(1)
	}
}

// HasOtherCauses reports whether f gives other reasons for waiting than the published status does: other open
// transactions, another number of sources that now() waits for, or a slowest split that has another upstream pipeline or
// has gained or lost a backlog. A reader of the published status cannot infer such changes from the time that has
// passed.
func (p *Progress) HasOtherCauses(f WatermarkStatus) bool {
	if !maps.Equal(p.openTransactions(), p.watermarkStatus.Load().Transactions) || len(f.Clocks) != len(p.watermarkStatus.Load().Clocks) {
		return true
	}
	return !maps.EqualFunc(f.Sources, p.watermarkStatus.Load().Sources, func(a, b eventtime.SourceStatus) bool {
		return a.Slowest.Writer == b.Slowest.Writer && a.Slowest.Behind.IsZero() == b.Slowest.Behind.IsZero()
	})
}
