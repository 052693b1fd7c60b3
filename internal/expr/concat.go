package expr

import "fmt"

var msgTooLong = fmt.Sprintf("the text would be longer than %d bytes", MaxValueBytes)

// concat joins texts: the operands of a chain of + are joined in one go.
type concat struct {
	base
	parts []node
}

// newConcat flattens concatenations among the parts.
func newConcat(from, to int, parts ...node) *concat {
	var flat []node
	for _, p := range parts {
		if c, ok := p.(*concat); ok {
			flat = append(flat, c.parts...)
		} else {
			flat = append(flat, p)
		}
	}
	n := &concat{base: newBase(typ{kString, nullable(flat...)}, from, to, costCall, flat...), parts: flat}
	n.fails = true
	return n
}

func (n *concat) row(e *Eval, i int32) (value, *Fault) {
	var buf [8]string
	texts := buf[:0]
	size := 0
	null := false
	for _, p := range n.parts {
		v, fault := p.row(e, i)
		if fault != nil {
			return nullValue, fault
		}
		texts = append(texts, v.s)
		size += len(v.s)
		null = null || v.null
	}
	switch {
	case null:
		return nullValue, nil
	case size > MaxValueBytes:
		return nullValue, e.fault(&n.base, msgTooLong)
	}
	if err := e.work(size); err != nil {
		return nullValue, e.faultOf(&n.base, err)
	}
	dst := e.arena
	for _, s := range texts {
		dst = append(dst, s...)
	}
	return value{s: e.added(dst)}, nil
}

func (n *concat) columns(e *Eval, sel []int32) vec {
	parts := make([]vec, len(n.parts))
	ptrs := make([]*vec, len(n.parts))
	for k, p := range n.parts {
		parts[k] = p.columns(e, sel)
		ptrs[k] = &parts[k]
	}
	out := e.newVec(laneText)
	e.takeNulls(&out, ptrs...)
	rows := e.rows(sel)
	texts := make([][]string, len(parts)) // of one element for a constant
	for k := range parts {
		texts[k], _ = operand[string](e, &parts[k], rows)
		if parts[k].mask == 0 {
			texts[k] = texts[k][:1]
		}
	}
	for _, i := range rows {
		if !out.isNull(i) && !e.tooMuch {
			n.join(e, &out, texts, i)
		}
	}
	for k := range parts {
		e.release(&parts[k])
	}
	return out
}

// join builds the text of row i.
func (n *concat) join(e *Eval, out *vec, parts [][]string, i int32) {
	dst := e.arena
	limit := len(dst) + MaxValueBytes
	for _, texts := range parts {
		s := texts[min(int(i), len(texts)-1)]
		if len(dst)+len(s) > limit {
			e.fail(&n.base, i, msgTooLong)
			e.setNull(out, i)
			return
		}
		switch len(s) { // separators and the numbers of a date are not worth a call
		case 1:
			dst = append(dst, s[0])
		case 2:
			dst = append(dst, s[0], s[1])
		default:
			dst = append(dst, s...)
		}
	}
	out.text[i] = e.added(dst)
}
