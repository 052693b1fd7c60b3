package aggregate

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// earlySessions emits the results of open sessions. A session's fragments stay in separate
// panes until the watermark passes, so they are merged here ahead of time, in memory only
// and by the same rule.
type earlySessions struct {
	early
	sessions sessions
	whole    *statestore.Tables // scratch for a merged session
	pairs    aggfunc.Merge
	parts    []fragment            // the fragments of one session
	done     map[fragment]struct{} // the fragments that this epoch has emitted
	absent   map[neighbor]struct{} // the neighbors that fetchAdjacent did not find
	live     []statestore.Slot
}

// neighbor is the place of a fragment's key in the previous (-1) or next (1) pane.
type neighbor struct {
	of fragment
	by int64
}

func (e *earlySessions) open(v *statestore.View) (err error) {
	if err := e.sessions.open(v); err != nil {
		return err
	}
	e.emitted = v
	e.done = map[fragment]struct{}{}
	e.absent = map[neighbor]struct{}{}
	e.whole, err = e.sessions.scratch.Tables(rowSpace, e.compute.layout)
	return err
}

func (e *earlySessions) discard() { e.sessions.discard() }

func (e *earlySessions) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	err := e.sessions.advance(watermark, out, c)
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	return cmp.Or(e.flush(out), err)
}

// end emits the final rows of finished sessions.
func (e *earlySessions) end(t *statestore.Table, pane int64, over []statestore.Slot, out operators.Output) error {
	for _, s := range over {
		w := t.Words()[s:]
		r := earlyResult{first: columnar.FromOrderedInt64(^w[spanStart]), last: columnar.FromOrderedInt64(w[spanLast]), final: true}
		e.trace(e.traces.Of(pane, t, s))
		if err := e.add(t, r, r.last+e.windows.Gap, out, s); err != nil {
			return err
		}
	}
	return nil
}

// emitChanges emits the sessions that changed in this epoch, and the sessions that adjoin them.
func (e *earlySessions) emitChanges(out operators.Output) error {
	clear(e.done)
	for _, pane := range e.panes.rows.Namespaces(nil) {
		table := e.panes.rows.At(pane)
		_, e.changed = table.Changed(e.changed[:0])
		e.live = e.live[:0]
		for _, c := range e.changed {
			if c.IsLive {
				e.live = append(e.live, c.Is)
			}
		}
		for slots := range slices.Chunk(e.live, sessionPage) {
			if err := e.emitChains(pane, slots, out); err != nil {
				return err
			}
		}
	}
	return e.flush(out)
}

// emitChains calls emitChain for each of the given fragments of a pane.
func (e *earlySessions) emitChains(pane int64, slots []statestore.Slot, out operators.Output) error {
	if err := e.fetchAdjacent(pane, slots); err != nil {
		return err
	}
	for _, slot := range slots {
		if err := e.emitChain(fragment{pane, slot}, out); err != nil {
			return err
		}
	}
	return nil
}

// emitChain emits the sessions in the run of fragments around p that are less than a gap apart.
func (e *earlySessions) emitChain(p fragment, out operators.Output) error {
	if _, done := e.done[p]; done {
		return nil
	}
	for {
		before, found, err := e.adjacentFragment(p, -1)
		if err != nil {
			return err
		}
		if !found {
			break
		}
		p = before
	}
	for found := true; found; {
		start := e.sessions.time(p, spanStart)
		for e.parts = e.parts[:0]; ; {
			e.parts, e.done[p] = append(e.parts, p), struct{}{}
			var err error
			if p, found, err = e.adjacentFragment(p, 1); err != nil {
				return err
			}
			if !found || !e.sessions.withinLongest(start, p.pane) {
				break
			}
		}
		if err := e.merge(start, out); err != nil {
			return err
		}
	}
	return nil
}

// merge emits the session made up of e.parts.
func (e *earlySessions) merge(start int64, out operators.Output) error {
	last := e.parts[len(e.parts)-1]
	r := earlyResult{first: start, last: e.sessions.time(last, spanLast)}
	end := r.last + e.windows.Gap
	for _, p := range slices.Backward(e.parts) {
		if context := e.traces.Of(p.pane, e.panes.rows.At(p.pane), p.slot); context != nil {
			e.trace(context)
			break
		}
	}
	if t := e.panes.rows.At(last.pane); len(e.parts) == 1 && (e.compute.elements == 0 || !continued(t.Words()[last.slot:])) {
		return e.add(t, r, end, out, last.slot)
	}
	m := &e.pairs
	m.Into.Table = e.whole.At(0)
	defer e.whole.Drop(0)
	m.Src, m.Dst = append(m.Src[:0], 0), append(m.Dst[:0], 0)
	for _, p := range e.parts {
		m.From.Table, m.Src[0] = e.panes.rows.At(p.pane), p.slot
		if err := m.Into.Table.UpsertFrom(m.From.Table, m.Src, m.Dst); err != nil {
			return err
		}
		if err := e.compute.merge(e.accs, m); err != nil {
			return err
		}
	}
	for _, elements := range e.sessions.elements {
		n, err := elements.count(e.parts...)
		if err != nil {
			return err
		}
		m.Into.Table.Words()[m.Dst[0]+elements.word] = n
	}
	return e.add(m.Into.Table, r, end, out, m.Dst[0])
}

// fetchAdjacent reads, in one batch each, the neighbors of a pane's fragments that can be on disk.
func (e *earlySessions) fetchAdjacent(pane int64, slots []statestore.Slot) error {
	clear(e.absent)
	for _, by := range [...]int64{-1, 1} {
		other := e.panes.rows.Lookup(pane + by*e.windows.Gap)
		if other == nil || !other.Partial() {
			continue
		}
		found, err := e.sessions.keys.FetchFrom(other, e.panes.rows.At(pane), slots)
		if err != nil {
			return err
		}
		for i, slot := range slots {
			if found[i] == 0 {
				e.absent[neighbor{fragment{pane, slot}, by}] = struct{}{}
			}
		}
	}
	return nil
}

// adjacentFragment returns the same key's fragment in the previous (-1) or next (1) pane, if it is less than a
// gap away.
func (e *earlySessions) adjacentFragment(p fragment, by int64) (other fragment, found bool, err error) {
	other.pane = p.pane + by*e.windows.Gap
	t := e.panes.rows.Lookup(other.pane)
	if _, absent := e.absent[neighbor{p, by}]; absent || t == nil {
		return other, false, nil
	}
	table := e.panes.rows.At(p.pane)
	e.key = table.Key(e.key[:0], p.slot)
	if other.slot, found, err = t.FetchKey(table.Partition(p.slot), e.key); !found {
		return other, false, err
	}
	if by < 0 {
		return other, e.sessions.withinGap(other, p), nil
	}
	return other, e.sessions.withinGap(p, other), nil
}
