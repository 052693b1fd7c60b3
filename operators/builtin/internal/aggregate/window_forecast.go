package aggregate

import (
	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// This file tells the engine at which watermarks a windowed aggregate will emit results.

// NextDue implements operators.Forecaster.
func (a *aggregate) NextDue() int64 {
	if a.sessions != nil {
		return a.sessions.nextDue()
	}
	return verb.DueAt(a.firstEnd(), a.windows.Lateness)
}

// SearchDue implements operator.DueSearcher.
func (a *aggregate) SearchDue(s *forecast.Search) error {
	if a.sessions != nil {
		return a.sessions.searchDue(s)
	}
	last := a.lastEnd()
	for end := a.firstEnd(); s.Wants(verb.DueAt(end, a.windows.Lateness)); end = a.windows.FirstEnd(end) {
		s.Add(verb.DueAt(end, a.windows.Lateness))
		if end >= last {
			break
		}
	}
	return nil
}

// firstEnd returns the end of the fixed window that closes next, or MaxTime.
func (a *aggregate) firstEnd() int64 {
	label, found := a.panes.rows.First()
	switch s := a.strategy.(type) {
	case *hopping:
		label, found = s.next()
	case *filling:
		label, found = s.next()
	case *cumulative:
		label, _, found = s.next()
	}
	if !found {
		return columnar.MaxTime
	}
	return a.windows.End(label)
}

// lastEnd returns the end of the last fixed window that will have a result if no more rows arrive.
func (a *aggregate) lastEnd() int64 {
	end := a.firstEnd()
	if a.filled || end == columnar.MaxTime {
		return columnar.MaxTime
	}
	if panes := a.panes.rows.Namespaces(nil); len(panes) > 0 {
		label := panes[len(panes)-1]
		if a.windows.Panes > 1 {
			label = a.windows.Grid.Next(label, a.windows.Panes-1)
		}
		end = a.windows.End(label)
	}
	if a.windows.Steps != nil {
		return a.windows.Grid.EndAt(end - 1)
	}
	return end
}

// nextDue returns a watermark below which advance neither merges nor emits a fragment.
func (s *sessions) nextDue() int64 {
	pane, found := s.panes.rows.First()
	if !found {
		return columnar.MaxTime
	}
	end := s.windows.End(pane)
	if slot, known := s.order.first(pane); known {
		end = s.time(fragment{pane, slot}, spanLast) + s.windows.Gap
	}
	return verb.DueAt(end, s.windows.Lateness)
}

// sessionKey identifies a group across panes.
type sessionKey struct {
	partition int32
	key       string
}

// searchDue adds to the search the watermark at which each session ends. A fragment that the next pane continues ends
// no session.
func (s *sessions) searchDue(search *forecast.Search) error {
	starts := map[sessionKey]int64{}
	for _, pane := range s.panes.rows.Namespaces(nil) {
		first := verb.DueAt(s.windows.End(pane), s.windows.Lateness)
		fragments := s.panes.rows.At(pane)
		if first > search.Until || fragments.Partial() && fragments.Estimate() > forecast.MaxFetched {
			search.AddFrom(first)
			break
		}
		err := table.EachPage(fragments, table.AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
			return s.searchPage(search, starts, pane, page, slots)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// searchPage is searchDue for some fragments of a pane. A fragment learns its session's start only when the previous
// fragment is merged into it, but `longest` counts from that start. So starts carries it from pane to pane.
func (s *sessions) searchPage(search *forecast.Search, starts map[sessionKey]int64, pane int64, page *statestore.Table, slots []statestore.Slot) error {
	next := pane + s.windows.Gap
	later, err := s.keys.FetchFrom(s.panes.rows.Lookup(next), page, slots)
	if err != nil {
		return err
	}
	w := page.Words()
	var key []byte
	for i, slot := range slots {
		key = page.Key(key[:0], slot)
		start, carried := starts[sessionKey{page.Partition(slot), string(key)}]
		if carried {
			delete(starts, sessionKey{page.Partition(slot), string(key)})
		} else {
			start = columnar.FromOrderedInt64(^w[slot+spanStart])
		}
		end := columnar.FromOrderedInt64(w[slot+spanLast]) + s.windows.Gap
		if later[i] != 0 && s.time(fragment{next, later[i]}, spanFirst) < end && s.withinLongest(start, next) {
			starts[sessionKey{page.Partition(slot), string(key)}] = start
		} else {
			search.Add(verb.DueAt(end, s.windows.Lateness))
		}
	}
	return nil
}
