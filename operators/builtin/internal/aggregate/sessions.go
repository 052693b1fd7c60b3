package aggregate

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// sessions implements session windows.
//
// The usual design keeps a list of sessions per key with a timer each, and merges on every row. Here
// panes are as long as the gap, so a key's rows in one pane always belong to one session and nothing
// is merged on arrival. Once the watermark is a gap past such a fragment's last row, it is merged
// into the next pane if the key has a row there within the gap; otherwise the session is emitted.
//
//  1. Once the watermark reaches a pane's end plus lateness, the pane gets no more rows or
//     merges, so its order by last row is final.
//  2. A decided fragment is removed from its pane. An empty pane is dropped with its elements.
type sessions struct {
	windowState
	scratch  *statestore.View
	elements []*sessionElements
	ending   map[int64][]statestore.Slot // per closed pane: the undecided keys, ordered by last row
	over     []statestore.Slot
	key      []byte
	pairs    aggfunc.Merge
	// finished, if not nil, takes the finished sessions in place of the emitter.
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

// addSpans extends the spans of the groups by their new rows.
func addSpans(p *aggfunc.Input) {
	w := p.Table.Words()
	for j, s := range p.Slots {
		at := columnar.OrderedInt64(p.Batch.EventTime[p.Rows[j]])
		w[s+spanFirst] = max(w[s+spanFirst], ^at)
		w[s+spanLast] = max(w[s+spanLast], at)
		w[s+spanStart] = max(w[s+spanStart], ^at)
	}
}

// continued reports whether the fragment whose words are w continues a session of an earlier pane.
func continued(w []uint64) bool { return w[spanStart] != w[spanFirst] }

func (s *sessions) open(v *statestore.View) (err error) {
	s.ending, s.scratch = map[int64][]statestore.Slot{}, v.Scratch()
	s.elements, err = openSessionElements(&s.windowState, s.scratch)
	return err
}

func (s *sessions) discard() {
	if s.scratch != nil {
		s.scratch.Discard()
	}
}

// advance decides, in pane order, the fragments whose gap has elapsed at the watermark.
func (s *sessions) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	limit := int64(math.MaxInt64) // of last rows
	if watermark != columnar.MaxTime {
		limit = watermark - s.windows.Gap - s.windows.Lateness
	}
	for {
		pane, found := s.panes.rows.First()
		if !found || !s.windows.Due(pane, watermark) {
			return nil
		}
		slots := s.ending[pane]
		if slots == nil {
			slots = s.sort(pane)
		}
		w := s.panes.rows.At(pane).Words()
		n, _ := slices.BinarySearchFunc(slots, columnar.OrderedInt64(limit), func(slot statestore.Slot, limit uint64) int {
			if w[slot+spanLast] <= limit {
				return -1
			}
			return 1
		})
		if err := s.decide(pane, slots[:n], out, c); err != nil {
			return err
		}
		if s.ending[pane] = slots[n:]; n < len(slots) {
			return nil // the next pane still takes rows
		}
		s.panes.drop(pane)
		s.traces.Drop(pane)
		delete(s.ending, pane)
	}
}

func (s *sessions) sort(pane int64) []statestore.Slot {
	t := s.panes.rows.At(pane)
	slots, w := t.Slots(nil), t.Words()
	slices.SortFunc(slots, func(a, b statestore.Slot) int { return cmp.Compare(w[a+spanLast], w[b+spanLast]) })
	return slots
}

// decide merges fragments into the next pane or emits them, and removes them.
func (s *sessions) decide(pane int64, slots []statestore.Slot, out operators.Output, c *resultEmitter) error {
	if len(slots) == 0 {
		return nil
	}
	m := &s.pairs
	m.From.Table = s.panes.rows.At(pane)
	s.over, m.Src = s.over[:0], m.Src[:0]
	next := pane + s.windows.Gap
	later := s.panes.rows.Lookup(next)
	for _, slot := range slots {
		if later != nil && s.continues(m.From.Table, slot, later, next) {
			m.Src = append(m.Src, slot)
		} else {
			s.over = append(s.over, slot)
		}
	}
	if len(m.Src) > 0 {
		if err := s.merge(pane, next); err != nil {
			return err
		}
	}
	if err := s.emit(m.From.Table, pane, out, c); err != nil {
		return err
	}
	for _, slot := range slots {
		if err := m.From.Table.Remove(slot); err != nil {
			return err
		}
	}
	return nil
}

// emit sends the results of the keys in s.over.
func (s *sessions) emit(t *statestore.Table, pane int64, out operators.Output, c *resultEmitter) error {
	if err := s.countElements(t, pane); err != nil {
		return err
	}
	if s.finished != nil {
		return s.finished(t, pane, s.over, out)
	}
	w := t.Words()
	return c.emitSlots(t, pane, s.over, func(slot statestore.Slot) (start, end int64) {
		return columnar.FromOrderedInt64(^w[slot+spanStart]), columnar.FromOrderedInt64(w[slot+spanLast]) + s.windows.Gap
	}, s.accs, out)
}

// countElements makes the distinct counts of the keys in s.over exact, and deletes their carried elements.
func (s *sessions) countElements(t *statestore.Table, pane int64) error {
	for _, e := range s.elements {
		for _, slot := range s.over {
			if !continued(t.Words()[slot:]) {
				continue
			}
			n, err := e.count(fragment{pane, slot})
			if err = cmp.Or(err, e.release(fragment{pane, slot}), t.Modify(slot)); err != nil {
				return err
			}
			t.Words()[slot+e.word] = n
		}
	}
	return nil
}

// continues reports whether the next pane has rows of the same session.
func (s *sessions) continues(t *statestore.Table, slot statestore.Slot, later *statestore.Table, next int64) bool {
	s.key = t.Key(s.key[:0], slot)
	other, ok := later.Find(t.Partition(slot), s.key)
	if !ok {
		return false
	}
	w := t.Words()[slot:]
	first, last := columnar.FromOrderedInt64(^later.Words()[other+spanFirst]), columnar.FromOrderedInt64(w[spanLast])
	return first < last+s.windows.Gap && s.reaches(columnar.FromOrderedInt64(^w[spanStart]), next)
}

// reaches reports whether a session that began at start may extend into a pane.
func (s *sessions) reaches(start, pane int64) bool { return pane-start <= s.windows.Longest }

// merge merges the fragments in s.pairs.Src into the next pane.
func (s *sessions) merge(pane, next int64) error {
	m := &s.pairs
	m.Into.Table = s.panes.rows.At(next)
	if err := m.Locate(); err != nil {
		return err
	}
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, slot := range m.Src {
		for _, e := range s.elements {
			if err := e.carry(fragment{pane, slot}, fragment{next, m.Dst[i]}); err != nil {
				return err
			}
		}
		start := &into[m.Dst[i]+spanStart]
		*start = max(*start, from[slot+spanStart])
	}
	if err := s.traces.Merge(pane, next, m.From.Table, m.Src); err != nil {
		return err
	}
	return s.compute.merge(s.accs, m)
}
