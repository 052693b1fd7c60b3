package aggregate

import (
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
	parts    []fragment            // of one session
	done     map[fragment]struct{} // in this epoch
}

func (e *earlySessions) open(v *statestore.View) (err error) {
	if err := e.sessions.open(v); err != nil {
		return err
	}
	e.emitted, e.done = v, map[fragment]struct{}{}
	e.whole, err = e.sessions.scratch.Tables(rowSpace, e.compute.layout)
	return err
}

func (e *earlySessions) discard() { e.sessions.discard() }

func (e *earlySessions) advance(watermark int64, out operators.Output, c *resultEmitter) error {
	if err := e.sessions.advance(watermark, out, c); err != nil {
		return err
	}
	return e.flush(out)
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

// emitChanges emits the sessions that changed in this epoch, and those adjoining them.
func (e *earlySessions) emitChanges(out operators.Output) error {
	clear(e.done)
	for _, pane := range e.panes.rows.Namespaces(nil) {
		table := e.panes.rows.At(pane)
		_, e.changed = table.Changed(e.changed[:0])
		for _, c := range e.changed {
			if !c.IsLive {
				continue
			}
			if err := e.chain(fragment{pane, c.Is}, out); err != nil {
				return err
			}
		}
	}
	return e.flush(out)
}

// chain emits the sessions in the run of fragments around p that are less than a gap apart.
func (e *earlySessions) chain(p fragment, out operators.Output) error {
	if _, done := e.done[p]; done {
		return nil
	}
	for {
		before, found := e.adjacent(p, -1)
		if !found || !e.touch(before, p) {
			break
		}
		p = before
	}
	for found := true; found; {
		start := e.time(p, spanStart)
		for e.parts = e.parts[:0]; ; {
			e.parts, e.done[p] = append(e.parts, p), struct{}{}
			next, has := e.adjacent(p, 1)
			found = has && e.touch(p, next)
			if p = next; !found || !e.sessions.reaches(start, next.pane) {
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
	r := earlyResult{first: start, last: e.time(last, spanLast)}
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

// touch reports whether p starts less than a gap after before ends.
func (e *earlySessions) touch(before, p fragment) bool {
	return e.time(p, spanFirst) < e.time(before, spanLast)+e.windows.Gap
}

// adjacent returns the same key's fragment in the previous (-1) or next (1) pane.
func (e *earlySessions) adjacent(p fragment, by int64) (fragment, bool) {
	pane := p.pane + by*e.windows.Gap
	other := e.panes.rows.Lookup(pane)
	if other == nil {
		return fragment{}, false
	}
	table := e.panes.rows.At(p.pane)
	e.key = table.Key(e.key[:0], p.slot)
	slot, ok := other.Find(table.Partition(p.slot), e.key)
	return fragment{pane, slot}, ok
}

// time returns one of a fragment's span times.
func (e *earlySessions) time(p fragment, which uint32) int64 {
	w := e.panes.rows.At(p.pane).Words()[p.slot+which]
	if which != spanLast {
		w = ^w
	}
	return columnar.FromOrderedInt64(w)
}
