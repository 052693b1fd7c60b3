package builtin

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// sessions makes windows that end when a key has been silent for the gap.
//
// The simple way keeps a list of sessions per key and a timer for each; a row may extend
// one, or join two. Here the rows of a key in one pane, a stretch as long as the gap, are
// of one session anyway, and nothing is joined while rows come. Once the watermark has
// passed the gap behind the last of them, what they are part of is decided: if the key
// has a row in the next pane before the gap is over, they are merged into that pane, else
// the session is over and leaves.
//
//  1. A pane takes no more rows once the watermark has reached its end (and lateness),
//     and has then got all that is merged into it. So its order by last rows is final.
//  2. What is decided leaves its pane. A pane without keys is dropped, with the elements
//     of functions.
type sessions struct {
	windows windows
	compute *computation
	accs    []aggfunc.Accumulator
	panes   *windowTables               // of the aggregate, which adds rows
	ending  map[int64][]statestore.Slot // of a pane that takes no more rows, the keys that are not decided, by the last row
	over    []statestore.Slot
	key     []byte
	pairs   aggfunc.Merge
	early   *earlySessions // takes the results of sessions that are over; else nil
}

// span keeps, in front of the functions' words, when a piece of a session has its first and
// last row, and when the session began. All are images that are larger than 0, and of which
// the largest counts, so the words of a new key need not be set.
type span struct{}

const (
	spanFirst = iota // all bits turned, as of spanStart
	spanLast
	spanStart
	spanWords
)

func (*span) add(p *aggfunc.Input) {
	w := p.Table.Words()
	for j, s := range p.Slots {
		at := columnar.OrderedInt64(p.Batch.EventTime[p.Rows[j]])
		w[s+spanFirst] = max(w[s+spanFirst], ^at)
		w[s+spanLast] = max(w[s+spanLast], at)
		w[s+spanStart] = max(w[s+spanStart], ^at)
	}
}

func (s *sessions) open(*statestore.View) error {
	s.ending, s.pairs.Partial = map[int64][]statestore.Slot{}, true
	return nil
}

func (s *sessions) discard() {}

// advance decides the pieces whose gap is over at a watermark, in the order of panes.
func (s *sessions) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	limit := int64(math.MaxInt64) // of last rows
	if watermark != columnar.MaxTime {
		limit = watermark - s.windows.gap - s.windows.lateness
	}
	for {
		pane, found := s.panes.rows.First()
		if !found || !s.windows.due(pane, watermark) {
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
		delete(s.ending, pane)
	}
}

func (s *sessions) sort(pane int64) []statestore.Slot {
	t := s.panes.rows.At(pane)
	slots, w := t.Slots(nil), t.Words()
	slices.SortFunc(slots, func(a, b statestore.Slot) int { return cmp.Compare(w[a+spanLast], w[b+spanLast]) })
	return slots
}

// decide merges pieces into the next pane or emits them, and removes them.
func (s *sessions) decide(pane int64, slots []statestore.Slot, out operators.Output, c *resultEmitter) error {
	if len(slots) == 0 {
		return nil
	}
	m := &s.pairs
	s.panes.at(pane, &m.From)
	s.over, m.Src = s.over[:0], m.Src[:0]
	next := pane + s.windows.gap
	later := s.panes.rows.Lookup(next)
	for _, slot := range slots {
		if later != nil && s.continues(m.From.Table, slot, later, next) {
			m.Src = append(m.Src, slot)
		} else {
			s.over = append(s.over, slot)
		}
	}
	if len(m.Src) > 0 {
		if err := s.merge(next); err != nil {
			return err
		}
	}
	if err := s.emit(m.From.Table, out, c); err != nil {
		return err
	}
	for _, slot := range slots {
		if err := m.From.Table.Remove(slot); err != nil {
			return err
		}
	}
	return nil
}

// emit gives the results of the keys in s.over.
func (s *sessions) emit(t *statestore.Table, out operators.Output, c *resultEmitter) error {
	if s.early != nil {
		return s.early.end(t, s.over, out)
	}
	w := t.Words()
	return c.emitSlots(t, s.over, func(slot statestore.Slot) (start, end int64) {
		return columnar.FromOrderedInt64(^w[slot+spanStart]), columnar.FromOrderedInt64(w[slot+spanLast]) + s.windows.gap
	}, s.accs, out)
}

// continues says whether the next pane has rows of the same session.
func (s *sessions) continues(t *statestore.Table, slot statestore.Slot, later *statestore.Table, next int64) bool {
	s.key = t.Key(s.key[:0], slot)
	other, ok := later.Find(t.Partition(slot), s.key)
	if !ok {
		return false
	}
	w := t.Words()[slot:]
	first, last := columnar.FromOrderedInt64(^later.Words()[other+spanFirst]), columnar.FromOrderedInt64(w[spanLast])
	return first < last+s.windows.gap && s.reaches(columnar.FromOrderedInt64(^w[spanStart]), next)
}

// reaches says whether a session that began at start may go on in a pane.
func (s *sessions) reaches(start, pane int64) bool { return pane-start <= s.windows.longest }

// merge takes the pieces of s.pairs.src into the next pane.
func (s *sessions) merge(next int64) error {
	m := &s.pairs
	s.panes.at(next, &m.Into)
	if err := m.Locate(); err != nil {
		return err
	}
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for i, slot := range m.Src {
		start := &into[m.Dst[i]+spanStart]
		*start = max(*start, from[slot+spanStart])
	}
	return s.compute.merge(s.accs, m)
}
