package lifecycle

import (
	"slices"

	"github.com/millrace/millrace/engine"
)

// These rules say which results an accepted step may leave incomplete. They never ask the engine what it has done.

// record tells the model of an edit that was accepted.
func (p *past) record(next blueprint, policy engine.StatePolicy) {
	old := p.file
	if p.file = next; next.filter != old.filter {
		p.filters = append(p.filters, filterEdit{p.now, old.filter})
	}
	for i := range p.sent {
		if r := &p.sent[i]; r.retired == 0 && (r.source == "s1" && next.moves > old.moves || r.source == "s2" && next.second != secondMerged) {
			// A rebuild still reads the files of a former folder.
			r.retired, r.gapEnd, r.lost = p.now, p.clock, r.lost || !next.bounded
		}
	}
	for _, now := range next.parts {
		was := old.part(now.name)
		switch {
		case !now.hasState():
		case was == nil:
			p.recordAdded(now, policy)
		case slices.ContainsFunc(next.upstream(now.name), func(name string) bool {
			return old.part(name) != nil && old.part(name).shape() != next.part(name).shape()
		}):
			p.recordReshaped(old, now, policy)
		default:
			p.recordKept(*was, now, policy)
			if end, _ := p.gap(now.name); end != never && old.forgets(now.name) && !next.forgets(now.name) {
				// It must compute the final windows again, for a new reader.
				p.fallShort(now, shortfall{gapEnd: end, byWindow: true, spreads: true})
			}
		}
	}
	if policy.AcceptGap {
		p.recordReaders(old, next)
		p.unmask()
	}
}

// recordReaders records consent to the rebuild of the parts that compute with a changed call.
func (p *past) recordReaders(old, next blueprint) {
	was, edited := columnEdit(old, next)
	if edited == nil {
		return
	}
	for _, reader := range next.behind(edited.name)[1:] {
		end, _ := p.gap(reader.name)
		if end != never && reader.hasState() && next.replays(reader) && usesAny(next, reader, edited.name, addedCalls(*was, *edited)) {
			p.fallShort(reader, shortfall{gapEnd: end, spreads: true, partial: true})
		}
	}
}

func (p *past) recordAdded(part part, policy engine.StatePolicy) {
	c := p.career(part.name)
	c.born = p.now
	end, _ := p.gap(part.name)
	readsTable := p.evaluate(reading{})[part.from[len(part.from)-1]].table
	switch {
	case part.looksUp():
		p.fallShort(part, shortfall{})
	case !readsTable && !rebuilds(policy, part.name):
		p.fallShort(part, shortfall{gapEnd: p.clock, spreads: true, partial: true})
	case end != never && p.file.replays(part):
		p.fallShort(part, shortfall{gapEnd: end, spreads: true, partial: true})
	case part.aggregate().window.kind != "" && !part.aggregate().onChange:
		p.fallShort(part, shortfall{gapEnd: never})
	}
	c.unjudged = slices.ContainsFunc(p.file.upstream(part.name)[1:], func(name string) bool {
		return p.career(name).unjudged || p.career(name).reshaped > 0 && p.file.windowOf(name).window.kind != "" && end != never
	})
}

// recordReshaped records an edit of a part's key, window or settings, or of those of an operator before it.
func (p *past) recordReshaped(old blueprint, part part, policy engine.StatePolicy) {
	c, a := p.career(part.name), part.aggregate()
	end, _ := p.gap(part.name)
	edited := old.part(part.name).shape() != part.shape()
	dropped := slices.ContainsFunc(p.file.upstream(part.name), func(name string) bool { return slices.Contains(policy.Drop, name) })
	closes, windows := a.window.kind != "" && !a.onChange, p.file.windowOf(part.name).window
	if closes || dropped || end != never && windows.kind != "" {
		c.reshaped = p.now
	}
	c.dropped = c.dropped || dropped
	c.unjudged = c.unjudged || (dropped || end != never) && a.window.kind == "" && old.windowOf(part.name).String() != p.file.windowOf(part.name).String()
	if edited && a.window.kind == "" && len(part.from) == 1 { // its groups are others now
		for i := range c.shortfalls {
			c.shortfalls[i].keys = nil
		}
	}
	if edited && a.window.kind == "session" && part.from[0] == streamPort {
		p.extendGivenUp(c, a.window.size)
	}
	switch {
	case part.looksUp():
		c.reshaped = 0
	case slices.Contains(policy.Drop, part.name):
		p.fallShort(part, shortfall{gapEnd: p.clock, spreads: true, partial: true})
	case end != never && p.file.replays(part) && (policy.AcceptGap || p.heldNothing(old, part.name)):
		p.fallShort(part, shortfall{gapEnd: end, spreads: true, partial: true})
	case end != never && !a.onChange && p.file.forgets(part.name):
		if p.filters != nil { // the final windows of a former filter are a gap too
			end = p.clock
		}
		p.fallShort(part, shortfall{gapEnd: end, byWindow: true, spreads: true})
	case closes || a.onChange && end != never:
		p.fallShort(part, shortfall{gapEnd: never, spreads: end != never})
	}
}

// extendGivenUp records that the rows of a former source, which a part has given up, reach as far as its new sessions do.
// A rebuild omits these rows without further consent.
func (p *past) extendGivenUp(c *career, session int64) {
	for i := range c.shortfalls {
		s := &c.shortfalls[i]
		for _, r := range p.sent {
			if s.partial && s.spreads && s.column == "" && r.retired > c.born && r.retired <= s.step {
				s.gapEnd = max(s.gapEnd, r.time+session)
			}
		}
	}
}

// heldNothing reports whether the table of a part had no row in its state, so that replacing that needs no consent.
func (p *past) heldNothing(old blueprint, name string) bool {
	before := *p
	before.file = old
	table := before.evaluate(reading{})[name]
	isHeld := func(x row) bool { return old.bounded || !old.forgets(name) || x.values["final"] != true }
	return table.table && !slices.ContainsFunc(table.rows, isHeld)
}

// recordKept records an edit after which a part has the same groups.
func (p *past) recordKept(was, part part, policy engine.StatePolicy) {
	c, a := p.career(part.name), part.aggregate()
	end, _ := p.gap(part.name)
	if part.moves > was.moves && (a.window.kind != "" || part.looksUp()) && !(a.onChange && end == never) {
		s := shortfall{gapEnd: never, partial: a.onChange}
		if p.file.bounded && !a.onChange { // the former topic has got the provisional results, and only changes follow
			s.gapEnd = p.clock
		}
		p.fallShort(part, s)
	}
	if part.moves > was.moves && a.window.kind == "" && p.file.forgets(part.name) && end != never {
		p.fallShort(part, shortfall{gapEnd: end, byWindow: true})
	}
	if part.moves > was.moves && a.window.kind == "" && p.file.forgets(part.name) && p.mixesFilters(part.name) {
		// The final windows of a former filter are a gap too.
		p.fallShort(part, shortfall{gapEnd: p.watermark - p.file.windowOf(part.name).window.size, byWindow: true})
	}
	for _, call := range addedCalls(was, part) {
		c.calls[call.name] = p.now
		i := slices.IndexFunc(was.calls(), func(o computed) bool { return o.column() == call.column() })
		if i >= 0 && end != never && a.window.kind != "" && !a.onChange {
			c.callEdits = append(c.callEdits, callEdit{was.calls()[i], p.closed})
		}
		s := shortfall{column: call.name, gapEnd: end, spreads: end != never}
		if end != never && p.filters != nil { // a replay would count other rows than the other calls have
			s.gapEnd = p.clock
		}
		// A total knows that a group has all its rows only if nothing but deletions has happened to it.
		undisturbed := p.filters == nil && p.lastReplaced(part.name) == 0 && !slices.ContainsFunc(p.sent, func(r sentRecord) bool { return r.retired > 0 })
		if a.window.kind == "" && part.from[0] == streamPort && undisturbed {
			s.keys = p.keysOf(part, func(r sentRecord) bool { return r.lost })
		}
		if end != never && p.file.replays(part) || a.window.kind != "" && !a.onChange {
			p.fallShort(part, s)
		}
	}
	if slices.Contains(policy.Rebuild, engine.AllOperators) && end == never && part.from[0] == streamPort && (a.window.kind == "" || a.onChange && !p.rewound) && !part.looksUp() {
		if c.rebuilt = len(p.filters); !c.dropped {
			c.shortfalls = nil
		}
	}
}

// mixesFilters reports whether a windowed aggregate before a part has run with a former filter, and was not rebuilt since.
func (p *past) mixesFilters(name string) bool {
	return slices.ContainsFunc(p.file.upstream(name), func(name string) bool {
		part, c := p.file.part(name), p.career(name)
		return part != nil && part.aggregate().window.kind != "" &&
			slices.ContainsFunc(p.filters[c.rebuilt:], func(e filterEdit) bool { return e.step > c.born })
	})
}

// unmask records consent to the values of calls that were added over a gap.
func (p *past) unmask() {
	for _, c := range p.careers {
		for i, s := range c.shortfalls {
			c.shortfalls[i].partial = s.partial || s.column != "" && s.spreads
		}
	}
}

func (p *past) recordRewind(to int64, consented bool) {
	p.rewound = true
	if to != never || consented {
		p.partlyRewound = p.now
	}
	if consented && !p.isWhole(tablePort) {
		c := p.career(tablePort)
		c.shortfalls = append(c.shortfalls, shortfall{spreads: true, partial: true})
	}
	for _, part := range p.file.parts {
		c := p.career(part.name)
		switch end, _ := p.gap(part.name); {
		case !part.hasState() || part.looksUp():
		case end == never && to == never:
			c.shortfalls, c.dropped = nil, false
		case end != never && consented:
			p.fallShort(part, shortfall{gapEnd: end, spreads: true, partial: true})
		}
	}
	if consented {
		p.unmask()
	}
}
