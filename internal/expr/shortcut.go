package expr

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/presence"
)

// shortcut is a tree whose column program computes the result straight from one operand, without the lists or objects in
// between. The row interpreter evaluates the whole tree, also for the rows that whole marks.
type shortcut struct {
	node
	operand node
	whole   converter
}

func (n *shortcut) columns(e *Eval, sel []int32) vec {
	v := e.hold(n.operand.columns(e, sel))
	return n.whole(e, &v, sel)
}

// argumentsOf returns the arguments of n if it is the rowCall with that name, and else nil.
func argumentsOf(n node, name string) []node {
	if call, ok := n.(*rowCall); ok && call.name == name {
		return call.children
	}
	return nil
}

func isEmptyText(n node) bool {
	v, ok := constOf(n)
	return ok && v.s == ""
}

// charactersOf returns s if n is split(s, ""), and else nil.
func charactersOf(n node) node {
	if args := argumentsOf(n, "split"); len(args) == 2 && isEmptyText(args[1]) {
		return args[0]
	}
	return nil
}

// shortJoin returns a call of join, with a shortcut if it joins the reversed or mapped characters of a text.
func shortJoin(call node, args []node) node {
	if len(args) != 2 || !isEmptyText(args[1]) {
		return call
	}
	if list := argumentsOf(args[0], "reverse"); list != nil && charactersOf(list[0]) != nil {
		return &shortcut{call, charactersOf(list[0]), rewriting(func(*Eval) rewriter { return appendReversed })}
	}
	if m, ok := args[0].(*closureCall); ok && m.maps && charactersOf(m.list) != nil && m.dependsOnlyOnElement() && m.body.info().t.kind == kString {
		table := perEval(func(e *Eval) kernel { return &characterTable{e: e, closure: m.closure} }).(*stateful)
		return &shortcut{call, charactersOf(m.list), rewriting(func(e *Eval) rewriter { return table.in(e).(*characterTable).append })}
	}
	return call
}

// rewriter appends a text that it makes from the characters of s, and reports whether it could.
type rewriter func(dst []byte, s string) ([]byte, bool)

// stepsPerByte bounds the steps that the row interpreter takes for a byte of the text of a shortcut.
const stepsPerByte = 4

func rewriting(of func(*Eval) rewriter) converter {
	return func(e *Eval, v *vec, sel []int32) vec {
		out, rewrite := e.newVec(laneText), of(e)
		rows, longest := e.notNull(v, e.rows(sel)), 0
		e.nullExcept(&out, sel, rows)
		for _, i := range rows {
			s := v.str(i)
			text, ok := rewrite(e.json[:0], s)
			e.json = text
			if !ok || len(text) > MaxValueBytes || e.tooMuch {
				e.mark(i)
				text = nil
			}
			out.text[i], longest = e.added(append(e.arena, text...)), max(longest, len(s))
		}
		e.charge(stepsPerByte*longest, 0)
		return out
	}
}

func appendReversed(dst []byte, s string) ([]byte, bool) {
	dst = append(dst, s...)
	for end := len(dst); s != ""; {
		size := 1
		dst[end-1] = s[0]
		if s[0] >= utf8.RuneSelf {
			_, size = utf8.DecodeRuneInString(s)
			copy(dst[end-size:], s[:size])
		}
		end, s = end-size, s[size:]
	}
	return dst, true
}

// dependsOnlyOnElement reports whether equal elements give equal results, at a cost that needs no meter.
func (f *closure) dependsOnlyOnElement() bool {
	return len(f.inputs)+len(f.outer) == 0 && !f.indexed && !f.body.info().opaque && !callsOwn(f.body)
}

func callsOwn(n node) bool {
	_, own := n.(*ownCall)
	return own || slices.ContainsFunc(n.info().children, callsOwn)
}

// characterTable remembers the results of a closure for characters. It is a kernel only so that an Eval keeps it.
type characterTable struct {
	kernel
	e       *Eval
	closure *closure
	results [2048]struct { // by the low bits of a character, which tell apart those of one or two bytes
		character rune // plus one, so that 0 is an empty place
		text      string
	}
}

func (t *characterTable) append(dst []byte, s string) ([]byte, bool) {
	for _, r := range s {
		result := &t.results[uint(r)%uint(len(t.results))]
		if result.character != r+1 {
			before := len(t.e.arena)
			t.e.rowVars[t.closure.slot] = value{k: kString, s: string(r)}
			v, fault := t.closure.body.row(t.e, 0)
			if fault != nil || v.null || r == utf8.RuneError || max(len(v.s), len(t.e.arena)-before) > bytesPerStep {
				return dst, false
			}
			result.character, result.text = r+1, strings.Clone(v.s)
		}
		if len(result.text) == 1 {
			dst = append(dst, result.text[0])
		} else if dst = append(dst, result.text...); len(dst) > MaxValueBytes {
			return dst, false
		}
	}
	return dst, true
}

// shortPart returns the call x[key], with a shortcut if x is computed only for that one part.
func shortPart(call, x, key node) node {
	k, known := constOf(key)
	if !known {
		return call
	}
	if parts := argumentsOf(x, "[]"); len(parts) == 1 && k.i == 0 && argumentShape(parts[0]).kind == kAny {
		return &shortcut{call, parts[0], converterOf(shapeOf(parts[0]), untyped)}
	}
	if args := argumentsOf(x, "parse_kv"); args != nil {
		if whole := pairColumns(args[1:], k.s); whole != nil {
			return &shortcut{call, args[0], whole}
		}
	}
	return call
}

// shortListing returns a call of keys, values or entries, with a shortcut if its argument is JSON or a column of maps.
func shortListing(call node, name string, m node) node {
	entries := listOf(entryShape(shapeOf(m).anyMember()))
	var operand node
	read := func(_ *Eval, v *vec, _ []int32) vec { return *v }
	if c, ok := m.(*column); ok && c.shape.isMap() && !c.shape.elem.kind.nested() {
		entries.elem.fields[1].column = 1
		list := *c
		list.t.kind, list.shape = kList, entries
		operand = &list
	} else if from := argumentsOf(m, "convert"); from != nil && argumentShape(from[0]).kind == kAny {
		operand = from[0]
		read = func(e *Eval, v *vec, sel []int32) vec {
			untyped := e.recast(v, operand.info().t.kind, kAny, e.rows(sel))
			return e.splitObjects(&untyped, sel)
		}
	} else {
		return call
	}
	return &shortcut{call, operand, func(e *Eval, v *vec, sel []int32) vec {
		out := read(e, v, sel)
		elems, longest := out.parts.of[0], int32(0)
		for _, i := range e.notNull(&out, e.rows(sel)) {
			j, end := out.bounds(i)
			for longest = max(longest, end-j); j < end; j++ {
				if elems.parts.of[0].str(j) == presence.Member {
					e.mark(i)
				}
			}
		}
		e.charge(int(longest), 0)
		if name != "entries" {
			elems = elems.parts.of[b2i(name == "values")]
		}
		out.parts = listVec(out.parts.from, out.parts.to, elems).parts
		return out
	}}
}
