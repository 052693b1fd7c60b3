package syntax

import "slices"

// A namedWindow is an element of the WINDOW clause.
type namedWindow struct {
	name Ident
	windowUse
}

// A windowUse is a window as it was written, possibly on top of a named one.
type windowUse struct {
	over   *Over
	base   Ident
	bare   bool // OVER name, which takes the frame too
	framed bool
}

// over reads what follows OVER. The WINDOW clause comes later, so resolveWindows completes the result.
func (p *parser) over() *Over {
	var w windowUse
	if p.is("(") {
		w = p.window()
	} else {
		name := p.name()
		w = windowUse{over: &Over{Span: name.Span}, base: name, bare: true}
	}
	if w.base.Name != "" {
		p.uses = append(p.uses, w)
	}
	return w.over
}

func (p *parser) windowClause() []namedWindow {
	if p.foreign() != nil || !p.accept("window") {
		return nil
	}
	var windows []namedWindow
	for more := true; more; more = p.accept(",") {
		name, uses := p.name(), len(p.uses)
		if slices.ContainsFunc(windows, func(w namedWindow) bool { return sameName(w.name, name) }) {
			fail(name.Span, "WINDOW defines "+p.statement.Quote(name.Span)+" twice", "rename one of them")
		}
		p.expect("as")
		w := p.window()
		if len(p.uses) > uses {
			fail(p.uses[uses].base.Span, "a window's definition cannot have a window function", "compute it in a subquery")
		}
		if w.base.Name != "" {
			p.inherit(w, windows)
		}
		windows = append(windows, namedWindow{name, w})
		limit(name.Span, len(windows), maxNames, "named windows")
	}
	return windows
}

// resolveWindows completes p.uses[from:], and forgets them.
func (p *parser) resolveWindows(from int, windows []namedWindow) {
	for _, w := range p.uses[from:] {
		p.inherit(w, windows)
	}
	p.uses = p.uses[:from]
}

func (p *parser) inherit(w windowUse, windows []namedWindow) {
	base, ok := lookup(w.base, windows, func(n namedWindow) Ident { return n.name })
	at := w.base.Span
	switch {
	case !ok:
		fail(at, "unknown window "+p.statement.Quote(at), "define it after HAVING: WINDOW "+p.statement.Quote(at)+" AS (PARTITION BY … ORDER BY …)")
	case w.bare:
		w.over.Frame = base.over.Frame
	case base.framed:
		fail(at, "a window with a frame cannot be extended", "write OVER "+p.statement.Quote(at)+", without parentheses")
	case w.over.PartitionBy != nil || w.over.OrderBy != nil && base.over.OrderBy != nil:
		fail(at, "a named window's PARTITION BY and ORDER BY cannot be replaced", "write the whole window here")
	}
	w.over.PartitionBy = base.over.PartitionBy
	if w.over.OrderBy == nil {
		w.over.OrderBy = base.over.OrderBy
	}
	checkFrameOrder(w.over)
}

// window reads a window's definition in parentheses.
func (p *parser) window() windowUse {
	start := p.here()
	p.expect("(")
	w := windowUse{over: &Over{Frame: Frame{Unit: "range", Start: Bound{Sign: -1}}}}
	if p.isName() && !p.isAny("partition", "rows", "range", "groups") {
		w.base = p.name()
	}
	if p.accept("partition") {
		p.expect("by")
		w.over.PartitionBy = slices.Concat(list(p, p.groupKeys)...)
	}
	w.over.OrderBy = p.orderBy()
	if p.isAny("rows", "range", "groups") {
		w.over.Frame, w.framed = p.frame(), true
	}
	p.expect(")")
	w.over.Span = p.since(start)
	if w.base.Name == "" {
		checkFrameOrder(w.over)
	}
	return w
}

func checkFrameOrder(o *Over) {
	switch f := o.Frame; {
	case f.Unit == "groups" && o.OrderBy == nil:
		fail(o.Span, "GROUPS needs an order", "add ORDER BY to the window")
	case f.Unit == "range" && (f.Start.Offset != nil || f.End.Offset != nil) && len(o.OrderBy) != 1:
		fail(o.Span, "RANGE with an offset needs exactly one key in ORDER BY", "order by one column, or write ROWS")
	}
}

func (p *parser) frame() Frame {
	unit := p.next()
	between := p.accept("between")
	f := Frame{Unit: unit.key, Start: p.bound()}
	if between {
		p.expect("and")
		f.End = p.bound()
	}
	if f.Start.Sign > f.End.Sign || f.Start == (Bound{Sign: 1}) || f.End == (Bound{Sign: -1}) {
		fail(p.since(unit.Span), "this frame starts after its end", "write BETWEEN the earlier bound AND the later one")
	}
	if !p.accept("exclude", "no", "others") && p.is("exclude") {
		refuse(p.here(), "EXCLUDE in a frame", "end the frame at 1 PRECEDING, or subtract the row's own value")
	}
	return f
}

func (p *parser) bound() Bound {
	var b Bound
	if p.accept("current", "row") {
		return b
	}
	if !p.accept("unbounded") {
		b.Offset = p.expr()
	}
	switch {
	case p.accept("preceding"):
		b.Sign = -1
	case p.accept("following"):
		b.Sign = 1
	default:
		p.unexpected("PRECEDING or FOLLOWING")
	}
	return b
}
