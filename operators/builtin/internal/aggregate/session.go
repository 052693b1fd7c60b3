package aggregate

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// sessions implements session windows.
//
// The usual design keeps a list of sessions per key with a timer each, and merges on every row. Here panes are as long
// as the gap, so a key's rows in one pane always belong to one session and nothing is merged on arrival. These rows
// form a fragment. Once the watermark is a gap past a fragment's last row, the fragment is decided: it is merged into
// the next pane if the key has a row there within the gap, and otherwise its session is emitted.
//
//  1. Once the watermark reaches a pane's end plus lateness, the pane gets no more rows or
//     merges, so its order by last row is final.
//  2. A decided fragment is removed from its pane, which records the progress of a pane that is decided in
//     steps. An empty pane is dropped with its elements.
type sessions struct {
	windowState
	scratch  *statestore.View
	order    sessionOrder
	elements []*sessionElements
	ended    []statestore.Slot
	keys     statekey.Builder
	stale    []int64
	pairs    aggfunc.Merge
	// finished, if not nil, receives the finished sessions in place of the emitter.
	finished func(t *statestore.Table, pane int64, over []statestore.Slot, out operators.Output) error
}

// fragment is the part of a session that lies in one pane.
type fragment struct {
	pane int64
	slot statestore.Slot
}

// A group's leading words are the times of a fragment's first and last row, and
// the session's start. All are encoded as positive values of which the maximum wins, so a
// new key needs no initialization.
const (
	spanFirst = iota // inverted, like spanStart
	spanLast
	spanStart
	spanWords
)

// extendSpans extends the spans of a pane's fragments by their new rows.
func extendSpans(p *aggfunc.Input) {
	w := p.Table.Words()
	for j, slot := range p.Slots {
		at := columnar.OrderedInt64(p.Batch.EventTime[p.Rows[j]])
		w[slot+spanFirst] = max(w[slot+spanFirst], ^at)
		w[slot+spanLast] = max(w[slot+spanLast], at)
		w[slot+spanStart] = max(w[slot+spanStart], ^at)
	}
}

// mergeSpans is like extendSpans for other fragments of the same pane.
func mergeSpans(m *aggfunc.Merge) {
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, s := range m.Src {
		for word := range statestore.Slot(spanWords) {
			into[m.Dst[i]+word] = max(into[m.Dst[i]+word], from[s+word])
		}
	}
}

// continued reports whether the fragment whose words are w continues a session of an earlier pane.
func continued(w []uint64) bool { return w[spanStart] != w[spanFirst] }

func (s *sessions) open(v *statestore.View) (err error) {
	s.scratch = v.Scratch()
	if s.elements, err = openSessionElements(&s.windowState, v, s.scratch); err != nil {
		return err
	}
	return s.order.open(&s.windowState, v)
}

func (s *sessions) discard() {
	if s.scratch != nil {
		s.scratch.Discard()
	}
}

// advance decides, in pane order, the fragments whose gap has elapsed at the watermark.
func (s *sessions) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	pane, found := s.panes.rows.First()
	for ; found && s.windows.Due(pane, watermark); pane, found = s.panes.rows.First() {
		end := s.windows.End(pane) - 1
		limit := end // a fragment is due if its last row is at or before limit
		if watermark != columnar.MaxTime {
			limit = min(end, watermark-s.windows.Gap-s.windows.Lateness)
		}
		empty, err := s.order.each(pane, limit, limit == end, func(slots []statestore.Slot) (int, error) { return s.decide(pane, slots, out, c) })
		if err != nil {
			return err
		}
		if !empty {
			break // the next pane still takes rows
		}
		s.panes.drop(pane)
		s.traces.Drop(pane)
	}
	if !found {
		pane = columnar.MaxTime
	}
	return s.dropOrphans(pane)
}

// dropOrphans deletes the traces, index entries and elements that belong to no fragment. first is the first pane that
// has a fragment. After a restart, a task may own only state partitions whose fragments in a pane were all decided, so
// advance does not drop every pane.
func (s *sessions) dropOrphans(first int64) error {
	s.traces.DropBefore(first)
	if s.order.index != nil {
		s.dropBefore(s.order.index, first)
	}
	for _, e := range s.elements {
		s.dropBefore(e.elements, first)
		if err := e.sweep(); err != nil {
			return err
		}
	}
	return nil
}

func (s *sessions) dropBefore(panes *statestore.Tables, first int64) {
	s.stale = panes.Between(releasedElements+1, first-1, s.stale[:0])
	for _, pane := range s.stale {
		panes.Drop(pane)
	}
}

// decide is a decider: it merges fragments into the next pane or emits them.
func (s *sessions) decide(pane int64, slots []statestore.Slot, out operators.Output, c *resultEmitter) (int, error) {
	if s.closing.shouldYield() {
		return 0, operators.ErrUnfinished
	}
	n, stop := s.classify(pane, slots)
	if stop != nil && !errors.Is(stop, operators.ErrUnfinished) {
		return 0, stop
	}
	if len(s.pairs.Src) > 0 {
		if err := s.merge(pane, pane+s.windows.Gap); err != nil {
			return 0, err
		}
	}
	t := s.panes.rows.At(pane)
	if err := s.emit(t, pane, out, c); err != nil {
		return 0, err
	}
	return n, cmp.Or(removeAll(t, slots[:n]), stop)
}

// classify appends each of the first n fragments to s.pairs.Src if the next pane continues it, and otherwise to
// s.ended. It carries or counts their elements, which can fill the epoch before the last fragment.
func (s *sessions) classify(pane int64, slots []statestore.Slot) (n int, err error) {
	m, next := &s.pairs, pane+s.windows.Gap
	s.ended, m.Src = s.ended[:0], m.Src[:0]
	later, err := s.keys.FetchFrom(s.panes.rows.Lookup(next), s.panes.rows.At(pane), slots)
	if err != nil {
		return 0, err
	}
	for i, slot := range slots {
		f, into := fragment{pane, slot}, fragment{next, later[i]}
		merges := into.slot != 0 && s.withinGap(f, into) && s.withinLongest(s.time(f, spanStart), next)
		if err := s.carryOrCount(f, into, merges); err != nil {
			return i, err
		}
		s.closing.progressed = true
		if merges {
			m.Src = append(m.Src, slot)
		} else {
			s.ended = append(s.ended, slot)
		}
	}
	return len(slots), nil
}

// carryOrCount carries the elements of a fragment that merges into another. Otherwise it makes the fragment's
// distinct counts exact, and deletes its carried elements.
func (s *sessions) carryOrCount(f, into fragment, merges bool) error {
	if len(s.elements) == 0 {
		return nil
	}
	t := s.panes.rows.At(f.pane)
	if !merges && !continued(t.Words()[f.slot:]) {
		return nil
	}
	for _, e := range s.elements {
		if err := e.drain(f); err != nil {
			return err
		}
	}
	for _, e := range s.elements {
		if merges {
			if err := e.carry(f, into); err != nil {
				return err
			}
			continue
		}
		n, err := e.finish(f)
		if err = cmp.Or(err, t.Modify(f.slot)); err != nil {
			return err
		}
		t.Words()[f.slot+e.word] = n
	}
	return nil
}

// emit sends the results of the sessions in s.ended.
func (s *sessions) emit(t *statestore.Table, pane int64, out operators.Output, c *resultEmitter) error {
	if s.finished != nil {
		return s.finished(t, pane, s.ended, out)
	}
	w := t.Words()
	return c.emitSlots(t, pane, s.ended, func(slot statestore.Slot) (start, end int64) {
		return columnar.FromOrderedInt64(^w[slot+spanStart]), columnar.FromOrderedInt64(w[slot+spanLast]) + s.windows.Gap
	}, s.results, out)
}

// time returns one of a fragment's span times.
func (s *sessions) time(f fragment, which uint32) int64 {
	w := s.panes.rows.At(f.pane).Words()[f.slot+which]
	if which != spanLast {
		w = ^w
	}
	return columnar.FromOrderedInt64(w)
}

// withinGap reports whether f starts less than a gap after before ends.
func (s *sessions) withinGap(before, f fragment) bool {
	return s.time(f, spanFirst) < s.time(before, spanLast)+s.windows.Gap
}

// withinLongest reports whether `longest` allows a session that began at start to extend into a pane.
func (s *sessions) withinLongest(start, pane int64) bool { return pane-start <= s.windows.Longest }

// merge merges the fragments in s.pairs.Src into the next pane.
func (s *sessions) merge(pane, next int64) error {
	m := &s.pairs
	m.From.Table, m.Into.Table = s.panes.rows.At(pane), s.panes.rows.At(next)
	if err := m.Locate(); err != nil {
		return err
	}
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, slot := range m.Src {
		start := &into[m.Dst[i]+spanStart]
		*start = max(*start, from[slot+spanStart])
	}
	if err := s.traces.Merge(pane, next, m.From.Table, m.Src); err != nil {
		return err
	}
	return s.compute.merge(s.accs, m)
}
