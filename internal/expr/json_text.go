package expr

import (
	"fmt"

	"github.com/expr-lang/expr/ast"
)

// string([x]) is the only way to the JSON text of any value, null included. SQL reads its start to learn the type of x,
// and its inside to get the text of x. This file lets such expressions write only what they read.

// jsonText says that a call returns the JSON text of its argument.
type jsonText struct {
	bracketed bool // as the one element of an array
	opening   bool // only up to the first character of the argument's text
}

// call returns the call that writes the text of x, with the type and position of like.
func (t jsonText) call(x, like node) node {
	i := like.info()
	n := &rowCall{rowOnly: newRowOnly(shapeOf(like), span{i.from, i.to}, x), fn: t.write, text: &t, scans: true}
	if k := argumentShape(x).kind; !k.nested() {
		n.whole = func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
			var part value
			return n.scalarsByRow(e, args, sel, func(i int32, result *value) bool {
				args[0].taggedAt(&part, k, i)
				var err error
				result.s, err = t.of(e, &part)
				return err == nil
			})
		}
	}
	return n
}

// openingOf returns the opening of any value of kind k, or "" if it depends on the value.
func (t jsonText) openingOf(k kind) string {
	switch k {
	case kList:
		return "[["[b2i(!t.bracketed):]
	case kObject:
		return "[{"[b2i(!t.bracketed):]
	case kString:
		return `["`[b2i(!t.bracketed):]
	}
	return ""
}

func (t jsonText) write(e *Eval, args []value) (value, error) {
	s, err := t.of(e, &args[0])
	return value{k: kString, s: s}, err
}

// of returns the text for a tagged value.
func (t jsonText) of(e *Eval, v *value) (string, error) {
	if s := t.openingOf(v.k); t.opening && s != "" && !v.null {
		return s, nil
	}
	text, err := appendJSON(append(e.json[:0], '['), v)
	if err != nil {
		return "", err
	}
	e.json = append(text, ']')
	switch {
	case t.opening:
		text = text[b2i(!t.bracketed):2]
	case t.bracketed:
		text = e.json
	default:
		text = text[1:]
	}
	return e.added(append(e.arena, text...)), e.workEach(len(text), costCall)
}

// asJSONText returns what n writes and of which value, or nil if n is not such a call.
func asJSONText(n node) (*jsonText, node) {
	if call, ok := n.(*rowCall); ok && call.text != nil {
		return call.text, call.children[0]
	}
	return nil, nil
}

// isWrittenArray reports whether n joins the JSON texts of typed scalars to an array, as SQL's jsonb_build_array does. That is valid JSON.
func isWrittenArray(n node) bool {
	joined, ok := n.(*concat)
	if !ok || len(joined.parts) < 3 || len(joined.parts)%2 == 0 {
		return false
	}
	for i, part := range joined.parts {
		want := ","
		switch {
		case i%2 == 1:
			t, x := asJSONText(part)
			if t == nil || t.opening || argumentShape(x).kind == kAny || argumentShape(x).kind.nested() {
				return false
			}
			continue
		case i == 0:
			want = "["
		case i == len(joined.parts)-1:
			want = "]"
		}
		if v, ok := constOf(part); !ok || v.s != want {
			return false
		}
	}
	return true
}

// stringOfNested types string(x) of a list or an object.
func (c *checker) stringOfNested(x node, at span) node {
	out := c.toJSON(x, kString, at, appendJSON)
	if parts := argumentsOf(x, "[]"); len(parts) == 1 {
		return jsonText{bracketed: true}.call(parts[0], out)
	}
	return out
}

// startOf returns a node whose text begins with the same characters as that of n. The rest may be missing.
func startOf(n node, characters int64) node {
	t, x := asJSONText(n)
	if t == nil || characters > int64(1+b2i(t.bracketed)) {
		return n
	}
	return jsonText{bracketed: t.bracketed, opening: true}.call(x, n)
}

// startForSubstr returns the first argument of substr, cut to what the others select if they are constants.
func startForSubstr(args []node) node {
	from, knowsFrom := constOf(args[1])
	n, knowsN := constOf(args[2])
	if !knowsFrom || !knowsN || from.i < 0 || n.i < 0 || from.i+n.i < 0 {
		return args[0]
	}
	return startOf(args[0], from.i+n.i)
}

// letJSONText types a let whose value is the JSON text of some x. It returns nil if that gains nothing.
func (c *checker) letJSONText(n *ast.VariableDeclaratorNode, val node) (node, *Error) {
	t, x := asJSONText(val)
	if t == nil {
		return nil, nil
	}
	switch {
	case t.bracketed && !t.opening && isWalkable(n.Expr) && n.Expr.String() == fmt.Sprintf("substr(%s, 1, len(%[1]s) - 2)", n.Name):
		return jsonText{}.call(x, val), nil
	case !t.bracketed && len(x.info().children) == 0: // each mention writes what it needs, and most rows need little
		return c.inScope(letVar{name: n.Name, inClosure: len(c.closures) > 0, bind: func(int, int) node { return val }}, n.Expr)
	}
	return nil, nil
}
