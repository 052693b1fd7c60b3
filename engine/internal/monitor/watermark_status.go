package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/connector"
)

// WatermarkStatus is what some shards know of the results that wait for a watermark, and of the splits that make it.
//
// A result and the split that holds it can be in different shards, and a shard without input reports nothing new. So
// shards report facts that stay true, and their reader derives each Delay. A WatermarkStatus is not modified once it is published.
type WatermarkStatus struct {
	Needs   []Need                            `json:"needs,omitempty"`
	Sources map[string]eventtime.SourceStatus `json:"sources,omitempty"`
	// Transactions holds, by source, the oldest open transaction that keeps it from reading on.
	Transactions map[string]connector.OpenTransaction `json:"transactions,omitempty"`
	// Clocks holds, by source, a filter whose now() waits for its unread input.
	Clocks map[string]ClockWait `json:"clocks,omitempty"`
}

// ClockWait says that a source has input from some time on that is unread.
type ClockWait struct {
	Operator string    `json:"operator"`
	Since    time.Time `json:"since"`
}

// Need is the watermark that a source must reach for an operator's next result.
type Need struct {
	Operator  string    `json:"operator"`
	Source    string    `json:"source"`
	Watermark int64     `json:"watermark"`
	Since     time.Time `json:"since"`
}

// Add adds further splits of a source.
func (f *WatermarkStatus) Add(source string, s eventtime.SourceStatus) {
	if f.Sources == nil {
		f.Sources = map[string]eventtime.SourceStatus{}
	}
	if o, known := f.Sources[source]; known {
		s = s.With(o)
	}
	f.Sources[source] = s
}

// with returns the fronts of both sets of shards.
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

// SetWatermarkStatus publishes the fronts at a barrier, and dates their needs.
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
		p.FrontChanges.Add(1)
	}
}

// HasOtherCauses reports whether some fronts differ from the published ones in more than time would tell.
func (p *Progress) HasOtherCauses(f WatermarkStatus) bool {
	if !maps.Equal(p.openTransactions(), p.watermarkStatus.Load().Transactions) || len(f.Clocks) != len(p.watermarkStatus.Load().Clocks) {
		return true
	}
	return !maps.EqualFunc(f.Sources, p.watermarkStatus.Load().Sources, func(a, b eventtime.SourceStatus) bool {
		return a.Slowest.Writer == b.Slowest.Writer && a.Slowest.Behind.IsZero() == b.Slowest.Behind.IsZero()
	})
}
