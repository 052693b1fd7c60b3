package rowbuffer

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// SearchDue adds the unreleased rows to s. Each is due once the watermark is more than delay past it.
func (r *Rows) SearchDue(s *forecast.Search, delay int64) error {
	for _, p := range r.panes {
		first := p.start + delay + 1
		if first > s.Until {
			s.Add(first)
			break
		}
		if err := r.load(p); err != nil {
			return err
		}
		if p.large {
			s.AddFrom(first)
			break
		}
		for _, i := range p.rows.pending {
			s.Add(p.rows.Times[i] + delay + 1)
		}
	}
	return r.externalSort.searchDue(s, delay)
}

// SearchDue is Rows.SearchDue for the rows that Unmatched or Due can still report.
func (x *Index) SearchDue(s *forecast.Search, delay int64) error {
	for _, p := range x.near(x.reported, columnar.MaxTime) {
		if !s.Wants(p.start + delay + 1) {
			break
		}
		for _, rows := range p.waiting {
			for _, i := range rows {
				if !p.Resolved[i] && !p.hasMoved(i) {
					s.Add(p.Times[i] + delay + 1)
				}
			}
		}
	}
	return x.waiting.searchDue(s, delay)
}

func (s *externalSort) searchDue(search *forecast.Search, delay int64) error {
	if len(s.least) == 0 {
		return nil
	}
	c := &s.cursor
	for c.Open(s.tables.At(0), statestore.Span{Partition: statestore.AllPartitions, From: s.least}); c.Next(); {
		for _, slot := range c.Slots {
			s.key = c.Page.Key(s.key[:0], slot)
			due := columnar.FromOrderedInt64(binary.BigEndian.Uint64(s.key)) + delay + 1
			if !search.Wants(due) {
				return nil
			}
			search.Add(due)
		}
	}
	return c.Err()
}

// Labels returns those of the open windows, ascending.
func (r *Ranked) Labels() []int64 {
	labels := slices.Clone(r.spilled)
	for _, w := range r.windows {
		labels = append(labels, w.label)
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}
