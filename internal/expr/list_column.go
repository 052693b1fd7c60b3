package expr

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// cellAt returns the value of a row of a column that holds no lists.
func cellAt(arr arrow.Array, row int) value {
	if arr.IsNull(row) {
		return nullValue
	}
	switch a := arr.(type) {
	case *array.Boolean:
		return boolValue(a.Value(row))
	case *array.Float64:
		return value{f: a.Value(row)}
	case *array.String:
		return value{s: a.Value(row)}
	case *array.Binary:
		return value{s: a.ValueString(row)}
	}
	return value{i: columnar.Int64s(arr)[row]}
}

// readPart returns the tagged value of a row of a list column, or of one of its element columns.
// s comes from columnShape.
func (e *Eval) readPart(arr arrow.Array, s *shape, row int) (_ value, err error) {
	switch {
	case arr.IsNull(row):
		return nullValue, nil
	case s.kind == kAny:
		return e.tagged(cellAt(arr, row), kJSON)
	case s.isMap():
		return e.readMap(arr.(*array.List), s, row)
	case s.kind != kList:
		return e.tagged(cellAt(arr, row), s.kind)
	}
	lists := arr.(*array.List)
	from, to := lists.ValueOffsets(row)
	columns, elems := e.elementsOf(lists), fromSlab(&e.values, int(to-from))
	for i := range elems {
		if elems[i], err = e.readElement(columns, s.elem, int(from)+i); err != nil {
			return nullValue, err
		}
	}
	return e.listValue(elems), nil
}

// elementsOf is columnar.Elements, once for a batch.
func (e *Eval) elementsOf(lists *array.List) []arrow.Array {
	columns := e.elements[lists]
	if columns == nil {
		columns = columnar.Elements(lists)
		if e.elements == nil {
			e.elements = map[*array.List][]arrow.Array{}
		}
		e.elements[lists] = columns
	}
	return columns
}

func (e *Eval) readElement(columns []arrow.Array, s *shape, row int) (value, error) {
	if s.hasColumns() {
		return e.readObject(columns, s, row)
	}
	return e.readPart(columns[0], s, row)
}

func (e *Eval) readObject(columns []arrow.Array, s *shape, row int) (_ value, err error) {
	o, null := e.compositeValue(kObject, s.names, fromSlab(&e.values, len(s.names))), s.null
	for _, f := range s.fields {
		member := &o.x.values[f.place]
		if f.column < 0 {
			*member, err = e.readObject(columns, f.shape, row)
		} else {
			*member, err = e.readPart(columns[f.column], f.shape, row)
		}
		if err != nil {
			return nullValue, err
		}
		null = null && member.null
	}
	markUndeclared(s, o.x.values)
	o.null = null
	return o, nil
}

// listWriter builds the column of an expression whose values are lists.
type listWriter struct {
	member value // scratch
	column columnar.Buffer
	memory *rowMemory
	json   []byte // scratch
	left   int    // bytes that the batch may still take
}

// runLists evaluates a program whose values are lists.
func (e *Eval) runLists(sel []int32, mode Mode) (arrow.Array, error) {
	w := &e.out.lists
	if w.column.Memory() > maxKeptText {
		*w = listWriter{}
	}
	w.column.Reset(e.p.typ)
	w.left, w.memory = e.maxText, &e.rowMemory
	pad := func(rows int) {
		for w.column.Len() < rows {
			w.column.AppendNull()
		}
	}
	lists := vec{}
	s := shapeOf(e.p.root)
	byRow := e.rows(sel)
	if mode == Columns {
		lists, byRow = e.attemptColumns(sel)
	}
	direct := s.kind == kList && s.elem.kind == e.p.shape.elem.kind && !s.elem.kind.nested() && s.elem.kind != kAny
	if direct && len(byRow) == 0 && e.n > 0 && len(e.rows(sel)) == e.n && w.copyAdjacentText(&lists, e.n) {
		return w.column.Array(), nil
	}
	flat := hasFlatObjects(s, e.p.shape)
	for _, i := range e.rows(sel) {
		pad(int(i))
		marked := len(byRow) > 0 && byRow[0] == i
		if !marked && (direct && w.copyScalars(&lists, i) || flat && w.writeOnlyObject(&lists, e.p.shape.elem, i)) {
			if w.left < 0 {
				return nil, errTooMuchText
			}
			continue
		}
		e.beginRow()
		var v value
		var fault *Fault
		if marked {
			byRow = byRow[1:]
		} else {
			e.valueAt(&v, &lists, s, i, false)
		}
		if marked || e.steps > MaxSteps {
			v, fault = e.p.root.row(e, i)
		}
		if fault == nil {
			if err := w.write(&w.column, e.p.shape, &v); err != nil {
				w.column.Truncate(int(i))
				fault = e.faultOf(e.p.root.info(), err)
			}
		}
		if e.tooMuch || w.left < 0 {
			return nil, errTooMuchText
		}
		if fault != nil {
			e.addFault(i, fault)
		}
	}
	pad(e.n)
	return w.column.Array(), nil
}

// copyAdjacentText fills the column in one piece, if the lists of all rows follow each other in text of Arrow's layout,
// without nulls and within the limits. Otherwise it writes nothing, and returns false.
func (w *listWriter) copyAdjacentText(lists *vec, rows int) bool {
	elems := &lists.parts.of[0]
	if lists.nulls != nil || lists.mask == 0 || !elems.isPlainText() {
		return false
	}
	from, to := lists.parts.from[:rows], lists.parts.to[:rows]
	first, end := from[0], from[0]
	for i := range from {
		if from[i] != end || to[i]-end > MaxSteps {
			return false
		}
		end = to[i]
	}
	if first == end || 8*(rows+int(end-first))+int(elems.off[end]-elems.off[first]) > w.left {
		return false
	}
	appendText(w.column.Elems[0], elems, first, end)
	for _, end := range to {
		w.column.Off = append(w.column.Off, end-first)
	}
	w.column.SetLen(rows)
	return true
}

// appendText appends a range of the rows of v, for which isPlainText holds.
func appendText(to *columnar.Buffer, v *vec, first, end int32) {
	to.Off = appendShifted(to.Off, v.off[first:end+1], len(to.Data))
	to.Data = append(to.Data, v.data[v.off[first]:v.off[end]]...)
	to.SetLen(len(to.Off) - 1)
}

// copyScalars appends row i of lists, whose elements are scalars of the column's type. It returns false to leave
// the row to write.
func (w *listWriter) copyScalars(lists *vec, i int32) bool {
	if lists.isNull(i) {
		return false
	}
	j, end := lists.bounds(i)
	if end-j > MaxSteps {
		return false
	}
	elems, to := &lists.parts.of[0], w.column.Elems[0]
	w.left -= 8 * int(1+end-j)
	if elems.isPlainText() && j < end {
		if w.left -= int(elems.off[end] - elems.off[j]); w.left < 0 {
			return true
		}
		appendText(to, elems, j, end)
		j = end
	} else if elems.text != nil && elems.nulls == nil && elems.mask != 0 {
		data, off := to.Data, to.Off
		for _, s := range elems.text[j:end] {
			if w.left -= len(s); w.left < 0 {
				return true
			}
			data = append(data, s...)
			off = append(off, int32(len(data)))
		}
		to.Data, to.Off = data, off
		to.SetLen(len(off) - 1)
		j = end
	}
	for ; j < end && w.left >= 0; j++ {
		switch {
		case elems.nullAt(j):
			to.AppendNull()
		case elems.ints != nil:
			to.AppendInt64(elems.ints[j&elems.mask])
		case elems.floats != nil:
			to.AppendFloat64(elems.floats[j&elems.mask])
		case elems.tri != nil:
			to.AppendBool(elems.tri[j&elems.mask] == triTrue)
		default:
			s := elems.str(j)
			w.left -= len(s)
			to.AppendString(s)
		}
	}
	w.column.AppendList()
	return true
}

// write appends a tagged value to a column. s is the column's shape.
func (w *listWriter) write(to *columnar.Buffer, s *shape, v *value) (err error) {
	if v.k != s.kind && !v.null {
		widened, err := v.as(s.kind)
		if err != nil {
			return err
		}
		v = &widened
	}
	if w.left -= 8 + len(v.s); w.left < 0 {
		return errTooMuchText
	}
	switch {
	case v.null:
		to.AppendNull()
	case s.kind == kAny:
		w.json, err = appendOriginalJSON(w.json[:0], v)
		w.left -= max(0, len(w.json)-len(v.s))
		to.AppendBytes(w.json)
	case s.kind == kList:
		err = w.writeElements(to.Elems, s.elem, v.elems())
		to.AppendList()
	case s.isMap():
		err = w.writeMap(to, s, v)
	case s.kind == kBool:
		to.AppendBool(v.i == 1)
	case s.kind == kFloat:
		to.AppendFloat64(v.f)
	case s.kind.lane() == laneText:
		to.AppendString(v.s)
	default:
		to.AppendInt64(v.i)
	}
	return err
}

func (w *listWriter) writeElements(columns []*columnar.Buffer, s *shape, elems []value) (err error) {
	for i := 0; i < len(elems) && err == nil; i++ {
		if s.hasColumns() {
			err = w.writeObject(columns, s, &elems[i])
		} else {
			err = w.write(columns[0], s, &elems[i])
		}
	}
	return err
}

func (w *listWriter) writeObject(columns []*columnar.Buffer, s *shape, v *value) (err error) {
	for _, f := range s.fields {
		member := &nullValue
		if !v.null {
			if i, ok := slices.BinarySearch(v.x.names, f.name); ok {
				member = &v.x.values[i]
			}
		}
		if f.column < 0 {
			err = w.writeObject(columns, f.shape, member)
		} else {
			err = w.write(columns[f.column], f.shape, member)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasFlatObjects reports whether two shapes are lists of the same objects, whose members are plain scalars.
func hasFlatObjects(a, b *shape) bool {
	isList := func(s *shape) bool { return s.kind == kList && s.elem.hasColumns() }
	return isList(a) && isList(b) && slices.EqualFunc(a.elem.fields, b.elem.fields, func(x, y field) bool {
		return x.name == y.name && x.place == y.place && x.kind == y.kind && !x.kind.nested() && x.kind != kAny && x.kind != kJSON
	})
}

// writeOnlyObject writes row i of lists straight from its columns, if it has exactly one object, as the argument of an
// aggregate has. The object's members are plain scalars. It reports whether it has written the row, or exceeded w.left.
func (w *listWriter) writeOnlyObject(lists *vec, s *shape, i int32) bool {
	if lists.nullAt(i) {
		return false
	}
	objects := &lists.parts.of[0]
	at, end := lists.bounds(i)
	if end != at+1 || objects.nullAt(at) {
		return false
	}
	if objects.parts.rows != nil {
		at = objects.parts.rows[at]
	}
	w.left -= 8
	for k := range s.fields {
		f := &s.fields[k]
		member := &objects.parts.of[f.place]
		if member.ints != nil && !member.isNull(at) {
			w.left -= 8
			w.column.Elems[f.column].AppendInt64(member.ints[at&member.mask])
			continue
		}
		member.taggedAt(&w.member, f.kind, at)
		if w.write(w.column.Elems[f.column], f.shape, &w.member) != nil { // the kinds agree, so only w.left can fail it
			return true
		}
	}
	w.column.AppendList()
	return true
}
