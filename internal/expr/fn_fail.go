package expr

import (
	"errors"
	"slices"
	"strings"
)

// maxFailureBytes bounds the message of fail, which can come from a row.
const maxFailureBytes = 500

func init() {
	addBuiltins([]builtin{{
		Function: Function{Name: "fail", Category: "nulls", Signatures: []string{"fail(text string) T"},
			Doc:      "Fails the row with this message. As a branch of a condition or after `??` it has the type of the other side, and elsewhere `bool`.",
			Nulls:    "a null text fails the row too",
			Examples: []Example{{`2 > 0 ? 2 : fail("not positive")`, "2"}, {`try(int(nil) ?? fail("no amount"))`, "nil"}}},
		special: checkFail,
	}})
}

// failure is fail(text).
type failure struct {
	base
	text  node
	typed bool // it has taken the type of another node
}

func checkFail(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kString)
	if err != nil {
		return nil, err
	}
	at := spanOf(cl.at)
	n := &failure{base: newBase(typ{kind: kBool}, at.from, at.to, costCall, args[0]), text: args[0]}
	n.fails = true
	return n, nil
}

func isUntypedFailure(n node) bool {
	f, ok := n.(*failure)
	return ok && !f.typed
}

// unifyFailures is unify for calls of fail beside nodes that have a type. It returns nil for any other nodes.
func (c *checker) unifyFailures(what string, nodes []node) ([]node, *Error) {
	hasType := func(n node) bool { return !isUntypedFailure(n) && !isNil(n) }
	if !slices.ContainsFunc(nodes, isUntypedFailure) || !slices.ContainsFunc(nodes, hasType) {
		return nil, nil
	}
	out, err := c.unify(what, slices.DeleteFunc(slices.Clone(nodes), isUntypedFailure)...)
	if err != nil {
		return nil, err
	}
	common := *shapeOf(out[0])
	common.null = false
	for i, n := range nodes {
		if isUntypedFailure(n) {
			out = slices.Insert(out, i, n.(*failure).as(&common))
		}
	}
	return out, nil
}

// as returns the call with another type.
func (n *failure) as(s *shape) node {
	if s.kind.nested() || s.kind == kAny {
		return lenientCall(s, span{n.from, n.to}, func(_ *Eval, args []value) (value, error) {
			return nullValue, errors.New(failureText(args[0]))
		}, n.text)
	}
	out := *n
	out.t, out.typed = s.typ, true
	return &out
}

func failureText(v value) string {
	if v.null || v.s == "" {
		return "fail was called without a text"
	}
	return strings.Clone(clip(v.s, maxFailureBytes))
}

func (n *failure) row(e *Eval, i int32) (value, *Fault) {
	v, fault := n.text.row(e, i)
	if fault != nil {
		return nullValue, fault
	}
	return nullValue, e.fault(&n.base, failureText(v))
}

func (n *failure) columns(e *Eval, sel []int32) vec {
	text := n.text.columns(e, sel)
	out, rows := e.newVec(n.t.kind.lane()), e.rows(sel)
	for _, i := range rows {
		v := nullValue
		if text.nulls == nil || text.nulls[i&text.mask] == 0 {
			v = value{s: text.str(i)}
		}
		e.fail(&n.base, i, failureText(v))
		e.setNull(&out, i)
	}
	e.release(&text)
	return out
}
