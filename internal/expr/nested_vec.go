package expr

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// parts is what a vec of lists or objects has in place of a lane. The vec refers to its parts by
// position, so picking some of its rows copies no element or member.
//
// Several vecs can share parts, so none owns them: the Eval holds their memory until its next call.
type parts struct {
	of       []vec   // the elements of all lists, or the members in the order of shape.names
	from, to []int32 // lists: the range of each row in of[0]
	rows     []int32 // objects: the place of each row in of, or absent; nil means the same place
}

// absent is the position of a null that comes from nowhere, such as the first element of an empty list.
const absent = -1

func listVec(from, to []int32, elems vec) vec {
	return vec{mask: -1, parts: &parts{of: []vec{elems}, from: from, to: to}}
}

// bounds returns the range of the elements of row i, which must not be null.
func (v *vec) bounds(i int32) (from, to int32) { return v.parts.from[i&v.mask], v.parts.to[i&v.mask] }

// nullAt is isNull for every lane.
func (v *vec) nullAt(i int32) bool {
	if v.tri != nil {
		return v.tri[i&v.mask] == triNull
	}
	return v.isNull(i)
}

// hold keeps v's memory until the next call, and returns v as a borrowed vec.
func (e *Eval) hold(v vec) vec {
	if v.own != 0 {
		e.held = append(e.held, v)
	}
	v.own = 0
	return v
}

// positions returns n undefined positions that are valid until the next call.
func (e *Eval) positions(n int) []int32 {
	at := fromPool(&e.sels, n)
	e.heldSels = append(e.heldSels, at)
	return at
}

func (e *Eval) releaseHeld() {
	for i := range e.held {
		e.release(&e.held[i])
	}
	for _, at := range e.heldSels {
		toPool(&e.sels, at)
	}
	e.held, e.heldSels = e.held[:0], e.heldSels[:0]
	e.listText = e.listText[:0]
	if cap(e.listText) > maxKeptText {
		e.listText = nil
	}
}

// loadPart returns a list column, or one of its element columns, as a vec. s comes from columnShape.
func (e *Eval) loadPart(arr arrow.Array, s *shape) vec {
	if s.kind != kList {
		v := e.hold(e.load(arr))
		if s.kind == kAny {
			return e.untypedJSON(&v, e.rows(nil))
		}
		return v
	}
	lists, rows := arr.(*array.List), e.n
	columns := columnar.Elements(lists)
	e.n = lists.ListValues().Len()
	var elems vec
	if s.elem.kind == kObject {
		elems = e.loadObjects(columns, s.elem)
	} else {
		elems = e.loadPart(columns[0], s.elem)
	}
	e.n = rows
	v := listVec(nil, nil, elems)
	if rows > 0 { // an empty array may have no offsets at all
		off := lists.Offsets()[lists.Data().Offset():]
		v.parts.from, v.parts.to = off, off[1:]
	}
	e.loadNulls(&v, arr)
	return e.hold(v)
}

func (e *Eval) loadObjects(columns []arrow.Array, s *shape) vec {
	members := make([]vec, len(s.fields))
	for _, f := range s.fields {
		if f.column < 0 {
			members[f.place] = e.loadObjects(columns, f.shape)
		} else {
			members[f.place] = e.loadPart(columns[f.column], f.shape)
		}
	}
	return e.objectsOf(members, s.null, nil)
}

// objectsOf returns the objects with the given members. If nullable, those of sel are null where all members are.
func (e *Eval) objectsOf(members []vec, nullable bool, sel []int32) vec {
	v := vec{mask: -1, parts: &parts{of: members}}
	if !nullable {
		return v
	}
	for _, i := range e.rows(sel) {
		null := true
		for k := range members {
			null = null && members[k].nullAt(i)
		}
		if null {
			e.setNull(&v, i)
		}
	}
	return e.hold(v)
}

// take returns the column whose row i is row at[i] of v, for the rows of sel. k is v's kind.
func (e *Eval) take(v *vec, k kind, at, sel []int32) vec {
	rows := e.rows(sel)
	var out vec
	switch {
	case k == kList:
		out = listVec(e.positions(e.n), e.positions(e.n), v.parts.of[0])
		takeCells(out.parts.from, v.parts.from, v.mask, at, rows)
		takeCells(out.parts.to, v.parts.to, v.mask, at, rows)
	case k == kObject:
		out = vec{mask: -1, parts: &parts{of: v.parts.of, rows: e.positions(e.n)}}
		for _, i := range rows {
			out.parts.rows[i] = at[i]
			if v.parts.rows != nil && at[i] != absent {
				out.parts.rows[i] = v.parts.rows[at[i]]
			}
		}
	default:
		out = e.takeLane(v, k.lane(), at, rows)
	}
	for _, i := range rows {
		if at[i] == absent || v.isNull(at[i]) {
			e.setNull(&out, i)
		}
	}
	if k.nested() {
		return e.hold(out)
	}
	return out
}

func (e *Eval) takeLane(v *vec, l lane, at, rows []int32) vec {
	out := e.newVec(l)
	switch l {
	case laneInt:
		takeCells(out.ints, v.ints, v.mask, at, rows)
	case laneFloat:
		takeCells(out.floats, v.floats, v.mask, at, rows)
	case laneTri:
		takeCells(out.tri, v.tri, v.mask, at, rows)
	case laneTagged:
		takeCells(out.tagged, v.tagged, v.mask, at, rows)
	case laneText:
		for _, i := range rows {
			if at[i] != absent {
				out.text[i] = v.str(at[i])
			}
		}
	}
	return out
}

func takeCells[T any](dst, src []T, mask int32, at, rows []int32) {
	for _, i := range rows {
		if at[i] != absent {
			dst[i] = src[at[i]&mask]
		}
	}
}

// valueAt stores row i of v as a tagged value, which lives for one row of the interpreter. Each
// element counts as a step, since lists that share elements can be huge when they are copied. Beyond
// MaxSteps the value is incomplete. Unless decode is set, arrays and objects from JSON stay undecoded.
func (e *Eval) valueAt(to *value, v *vec, s *shape, i int32, decode bool) {
	switch k := s.kind; {
	case v.nullAt(i):
		*to = nullValue
	case k == kList:
		from, end := v.bounds(i)
		if e.steps += int(end - from); e.steps > MaxSteps {
			*to = nullValue
			return
		}
		elems := fromSlab(&e.values, int(end-from))
		for j := range elems {
			if k := s.elem.kind; k.nested() || k == kAny {
				e.valueAt(&elems[j], &v.parts.of[0], s.elem, from+int32(j), decode)
			} else {
				v.parts.of[0].taggedAt(&elems[j], k, from+int32(j))
			}
		}
		*to = e.listValue(elems)
	case k == kObject:
		if v.parts.rows != nil {
			i = v.parts.rows[i]
		}
		members := fromSlab(&e.values, len(s.fields))
		for _, f := range s.fields {
			e.valueAt(&members[f.place], &v.parts.of[f.place], f.shape, i, decode)
		}
		*to = e.compositeValue(kObject, s.names, members)
	default:
		v.taggedAt(to, k, i)
		if decode && to.isUndecoded() {
			var err error
			if *to, err = e.decodeJSON(to.s); err != nil {
				e.abandoned, *to = true, nullValue
			}
		}
	}
}
