package expr

import (
	"cmp"
	"fmt"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/operators/columnar"
)

// ownCall is a call of a program's function with scalars. With lists or objects it is a rowCall.
type ownCall struct {
	base
	invoke *stateful
}

func (n *ownCall) row(e *Eval, i int32) (value, *Fault) {
	bottom := len(e.stack)
	defer func() { e.stack = e.stack[:bottom] }()
	for _, a := range n.children {
		v, fault := a.row(e, i)
		if fault != nil {
			return nullValue, fault
		}
		v.k = a.info().t.kind.tag()
		e.stack = append(e.stack, v)
	}
	v, err := n.invoke.row(e, e.stack[bottom:])
	if err != nil {
		return nullValue, e.faultOf(&n.base, err)
	}
	return v, nil
}

func (n *ownCall) columns(e *Eval, sel []int32) vec {
	args := make([]vec, len(n.children))
	shapes := make([]shape, len(n.children))
	values := make([]value, len(n.children))
	for k, a := range n.children {
		args[k], shapes[k].typ = a.columns(e, sel), a.info().t
	}
	out, invoke := e.newVec(n.t.kind.lane()), n.invoke.in(e)
	for _, i := range e.rows(sel) {
		if e.tooMuch || e.failed != nil && e.failed[i] != 0 { // its arguments are not the row's
			e.set(&out, i, nullValue)
			continue
		}
		for k := range args {
			e.valueAt(&values[k], &args[k], &shapes[k], i, true)
		}
		v, err := invoke.row(e, values)
		if err != nil {
			e.failWith(&n.base, i, err)
		}
		e.set(&out, i, v)
	}
	for k := range args {
		e.release(&args[k])
	}
	return out
}

// invoker moves tagged values into a Go function and out of it. Each Eval has its own.
type invoker struct {
	*ownFunction
	frame  *gocall.Frame
	in     [][]bind.Cell // by parameter
	out    []bind.Cell
	result *shape
}

func (f *ownFunction) newInvoker(result *shape) kernel {
	k := &invoker{ownFunction: f, frame: f.newFrame(), out: f.result.layout.Cells(), result: result}
	for _, p := range f.params {
		k.in = append(k.in, p.layout.Cells())
	}
	return fnValues(k.call)
}

func (k *invoker) call(e *Eval, args []value) (value, error) {
	for i := range args {
		if args[i].null && !k.params[i].pointer {
			return nullValue, nil
		}
	}
	for i := range args {
		if err := e.toGo(k.in[i], k.params[i].shape, 0, k.frame.Args[i], &args[i]); err != nil {
			return nullValue, fmt.Errorf("%s: argument %d: %w", k.name, i+1, err)
		}
	}
	if err := k.frame.Call(); err != nil {
		return nullValue, fmt.Errorf("%s: %s", k.name, clip(fmt.Sprint(err), 1000)) // Sprint survives an Error method that panics
	}
	if k.ownFunction.result.pointer && *(*unsafe.Pointer)(k.frame.Result) == nil {
		return nullValue, nil
	}
	v, err := e.fromGo(k.out, k.result, 0, k.frame.Result)
	if err != nil {
		return nullValue, fmt.Errorf("%s: result: %w", k.name, err)
	}
	return v, nil
}

// toGo stores v in the Go value at dst, as the part that has shape s: cells[column], or several cells for an object.
func (e *Eval) toGo(cells []bind.Cell, s *shape, column int, dst unsafe.Pointer, v *value) error {
	if !v.null && s.kind != kJSON && s.kind != kAny && !widens(v.k, s.kind) {
		return fmt.Errorf("%s is needed here, got %s", goTypeName(s, false), v.k)
	}
	if s.kind == kObject && !s.isMap() {
		return e.objectToGo(cells, s, dst, v)
	}
	cell, scalar := &cells[column], bind.Scalar{Int: v.i, Text: v.s, Scale: fractionDigits(v.k)}
	switch {
	case cell.Open(dst, 0, v.null):
		return nil
	case v.null:
		return cell.SetNull(dst)
	case s.kind == kList:
		return e.listToGo(cell, s, dst, v.elems())
	case s.isMap():
		return e.mapToGo(cell, s, dst, v.x)
	case s.kind == kFloat:
		scalar.Float = v.float()
	case cell.Kind() == columnar.JSON:
		text, err := appendOriginalJSON(nil, v)
		scalar.Text = string(text)
		if err != nil {
			return err
		}
	}
	return cmp.Or(e.work(len(scalar.Text)), cell.Set(dst, scalar))
}

func (e *Eval) listToGo(cell *bind.Cell, s *shape, dst unsafe.Pointer, elems []value) error {
	if err := e.step(len(elems)); err != nil {
		return err
	}
	list := cell.MakeList(len(elems))
	for i := range elems {
		if err := e.toGo(cell.Elems, s.elem, 0, list.At(i), &elems[i]); err != nil {
			return err
		}
	}
	cell.SetList(dst, list)
	return nil
}

var keyShape = plain(kString)

func (e *Eval) mapToGo(cell *bind.Cell, s *shape, dst unsafe.Pointer, m *composite) error {
	m = e.present(m)
	if err := e.step(len(m.names)); err != nil {
		return err
	}
	entries := cell.MakeList(len(m.names))
	for i, name := range m.names {
		key, entry := value{k: kString, s: name}, entries.At(i)
		if err := cmp.Or(e.toGo(cell.Elems, keyShape, 0, entry, &key), e.toGo(cell.Elems[1:], s.elem, 0, entry, &m.values[i])); err != nil {
			return err
		}
	}
	cell.SetList(dst, entries)
	return nil
}

func (e *Eval) objectToGo(cells []bind.Cell, s *shape, dst unsafe.Pointer, v *value) error {
	first, levels := s.fields[0], 1
	for first.shape.kind == kObject && !first.shape.isMap() {
		first = first.shape.fields[0]
		levels++
	}
	if cell := &cells[first.column]; cell.Linked() && cell.Open(dst, levels, hasNoMember(s, v)) {
		return nil
	}
	for _, f := range s.fields {
		member := &nullValue
		if !v.null {
			if i, ok := slices.BinarySearch(v.x.names, f.name); ok {
				member = &v.x.values[i]
			}
		}
		if err := e.toGo(cells, f.shape, f.column, dst, member); err != nil {
			return err
		}
	}
	return nil
}

// hasNoMember reports whether v is null, or an object in which all members of s are.
func hasNoMember(s *shape, v *value) bool {
	if v.null || v.k != kObject || s.kind != kObject || s.isMap() {
		return v.null
	}
	for _, f := range s.fields {
		if i, ok := slices.BinarySearch(v.x.names, f.name); ok && !hasNoMember(f.shape, &v.x.values[i]) {
			return false
		}
	}
	return true
}

// fromGo is the inverse of toGo. It copies all text, since the function may reuse its memory.
func (e *Eval) fromGo(cells []bind.Cell, s *shape, column int, src unsafe.Pointer) (_ value, err error) {
	switch {
	case s.kind == kList:
		return e.listFromGo(&cells[column], s, src)
	case s.isMap():
		return e.mapFromGo(&cells[column], s, src)
	case s.kind == kObject:
		members := fromSlab(&e.values, len(s.fields))
		for _, f := range s.fields {
			if members[f.place], err = e.fromGo(cells, f.shape, f.column, src); err != nil {
				return nullValue, err
			}
		}
		return e.compositeValue(kObject, s.names, members), e.build(len(members))
	}
	scalar, err := cells[column].Get(src, fractionDigits(s.kind))
	v := value{k: s.kind, i: scalar.Int, f: scalar.Float}
	switch {
	case err != nil || scalar.Null:
		return nullValue, err
	case len(scalar.Text) > MaxValueBytes:
		return nullValue, errTooLong
	case scalar.Text != "":
		v.s = e.added(append(e.arena, scalar.Text...))
	}
	if s.kind == kAny {
		return e.decodeJSON(v.s)
	}
	return v, nil
}

func (e *Eval) listFromGo(cell *bind.Cell, s *shape, src unsafe.Pointer) (value, error) {
	list, ok := cell.List(src)
	err := e.build(list.Len())
	if !ok || err != nil {
		return nullValue, err
	}
	elems := fromSlab(&e.values, list.Len())
	for i := range elems {
		if elems[i], err = e.fromGo(cell.Elems, s.elem, 0, list.At(i)); err != nil {
			return nullValue, err
		}
	}
	return e.listValue(elems), nil
}

func (e *Eval) mapFromGo(cell *bind.Cell, s *shape, src unsafe.Pointer) (value, error) {
	entries, ok := cell.List(src)
	if err := e.build(entries.Len()); !ok || err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, entries.Len()), fromSlab(&e.values, entries.Len())
	for i := range names {
		key, err := e.fromGo(cell.Elems, keyShape, 0, entries.At(i))
		if err != nil {
			return nullValue, err
		}
		names[i] = key.s
		if values[i], err = e.fromGo(cell.Elems[1:], s.elem, 0, entries.At(i)); err != nil {
			return nullValue, err
		}
	}
	return e.objectValue(names, values), nil
}
