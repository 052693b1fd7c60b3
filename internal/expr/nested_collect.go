package expr

import "slices"

// collect returns the column whose row k is row at[k] of sources[which[k]], or null where at[k] is absent. All sources
// are stored like s. Unlike take, it copies the elements of lists, which must end up in one column.
func (e *Eval) collect(s *shape, sources []vec, which, at []int32) vec {
	defer func(rows int) { e.n = rows }(e.n)
	e.n = len(at)
	if slices.ContainsFunc(sources, func(v vec) bool { return v.nulls != nil || v.tri != nil }) {
		for k, i := range at {
			if i != absent && sources[which[k]].nullAt(i) {
				at[k] = absent
			}
		}
	}
	var out vec
	switch s.kind {
	case kList:
		out = e.collectLists(s, sources, which, at)
	case kObject:
		out = e.collectObjects(s, sources, which, at)
	default:
		out = e.collectCells(s.kind.lane(), sources, which, at)
	}
	for k, i := range at {
		if i == absent {
			e.setNull(&out, int32(k))
		}
	}
	return e.hold(out)
}

func (e *Eval) collectCells(l lane, sources []vec, which, at []int32) vec {
	out := e.newVec(l)
	for k, i := range at {
		if i == absent {
			continue
		}
		v := &sources[which[k]]
		switch l {
		case laneInt:
			out.ints[k] = v.ints[i&v.mask]
		case laneFloat:
			out.floats[k] = v.floats[i&v.mask]
		case laneTri:
			out.tri[k] = v.tri[i&v.mask]
		case laneText:
			out.text[k] = v.str(i)
		case laneTagged:
			out.tagged[k] = v.tagged[i&v.mask]
		}
	}
	return out
}

func (e *Eval) collectLists(s *shape, sources []vec, which, at []int32) vec {
	total := 0
	for k, i := range at {
		if i != absent {
			from, to := sources[which[k]].bounds(i)
			total += int(to - from)
		}
	}
	if !e.charge(0, total) {
		total = 0
	}
	elems := partsAt(sources, 0)
	if total > 0 && !slices.ContainsFunc(elems, func(v vec) bool { return !v.isPlainText() }) {
		if out, ok := e.collectTextLists(sources, elems, which, at, total); ok {
			return out
		}
	}
	from, to := e.positions(e.n), e.positions(e.n)
	elemWhich, elemAt := e.positions(total)[:0], e.positions(total)[:0]
	for k, i := range at {
		from[k] = int32(len(elemAt))
		if i != absent && total > 0 {
			for j, end := sources[which[k]].bounds(i); j < end; j++ {
				elemWhich, elemAt = append(elemWhich, which[k]), append(elemAt, j)
			}
		}
		to[k] = int32(len(elemAt))
	}
	return listVec(from, to, e.collect(s.elem, elems, elemWhich, elemAt))
}

// maxCopiedText is the mean length of strings up to which collectTextLists copies them. A view takes 16 bytes.
const maxCopiedText = 32

// collectTextLists is collectLists for elements in Arrow's layout without nulls, total in number. It copies the text of
// each list in one piece, which costs less than a view of each string. ok is false if the strings are too long for that.
func (e *Eval) collectTextLists(sources, elems []vec, which, at []int32, total int) (_ vec, ok bool) {
	from, to := e.positions(e.n), e.positions(e.n)
	off := append(e.positions(total + 1)[:0], 0)
	data, start := e.listText, len(e.listText)
	for k, i := range at {
		from[k] = int32(len(off) - 1)
		var first, end int32
		if i != absent {
			first, end = sources[which[k]].bounds(i)
		}
		if first < end {
			v := &elems[which[k]]
			text := v.data[v.off[first]:v.off[end]]
			if len(data)-start+len(text) > total*maxCopiedText {
				return vec{}, false
			}
			off = appendShifted(off, v.off[first:end+1], len(data)-start)
			data = append(data, text...)
		}
		to[k] = int32(len(off) - 1)
	}
	e.listText = data
	return listVec(from, to, vec{mask: -1, off: off, data: data[start:]}), true
}

// appendShifted appends where the strings with the offsets off end, once their text is copied to the position at.
func appendShifted(ends, off []int32, at int) []int32 {
	shift := int32(at) - off[0]
	for _, end := range off[1:] {
		ends = append(ends, end+shift)
	}
	return ends
}

func (e *Eval) collectObjects(s *shape, sources []vec, which, at []int32) vec {
	members := make([]vec, len(s.fields))
	e.charge(0, len(members)*len(at))
	for _, f := range s.fields {
		places := e.positions(len(at))
		for k, i := range at {
			places[k] = i
			if i != absent && sources[which[k]].parts.rows != nil {
				places[k] = sources[which[k]].parts.rows[i]
			}
		}
		members[f.place] = e.collect(f.shape, partsAt(sources, f.place), which, places)
	}
	return e.objectsOf(members, false, nil)
}

// partsAt returns one member of each column of objects, or for place 0 the elements of each column of lists.
func partsAt(sources []vec, place int) []vec {
	out := make([]vec, len(sources))
	for k := range sources {
		out[k] = sources[k].parts.of[place]
	}
	return out
}

// absentPositions returns absent for each row.
func (e *Eval) absentPositions() []int32 {
	at := e.positions(e.n)
	for i := range at {
		at[i] = absent
	}
	return at
}

// either returns the column that is a in aRows and b in bRows, which take precedence. It releases a and b.
func (e *Eval) either(n node, a vec, aRows []int32, b vec, bRows []int32) vec {
	if k := n.info().t.kind; !k.nested() {
		switch {
		case len(aRows) == 0:
			e.release(&a)
			return b
		case len(bRows) == 0:
			e.release(&b)
			return a
		}
		out := e.newVec(k.lane())
		e.scatter(&out, &a, aRows)
		e.scatter(&out, &b, bRows)
		e.release(&a)
		e.release(&b)
		return out
	}
	sources := []vec{e.hold(a), e.hold(b)}
	if len(aRows) == 0 || len(bRows) == 0 {
		return sources[b2i(len(aRows) == 0)]
	}
	which, at := e.positions(e.n), e.absentPositions()
	for source, rows := range [][]int32{aRows, bRows} {
		for _, i := range rows {
			which[i], at[i] = int32(source), i
		}
	}
	return e.collect(shapeOf(n), sources, which, at)
}
