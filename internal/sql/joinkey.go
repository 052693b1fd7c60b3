package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// A joinKey is a value of the left and one of the right side that must be equal.
type joinKey struct{ values [2]translate.Value }

func (k joinKey) sameType() bool {
	l, r := k.values[0].Type, k.values[1].Type
	return l.SameValues(r.Type) && l.Unit == r.Unit
}

// compares reports whether the key is of two columns.
func (k joinKey) compares(left, right string) bool {
	return left != "" && right != "" && k.values[0].Code == translate.Name(left) && k.values[1].Code == translate.Name(right)
}

func compareKeys(a, b joinKey) int {
	return cmp.Or(strings.Compare(a.values[0].Code, b.values[0].Code), strings.Compare(a.values[1].Code, b.values[1].Code))
}

// keys divides the join's terms into sorted keys and the others.
func (j *join) keys(e *emitter, left, right *rows) (keys []joinKey, others []*expr) {
	for _, term := range j.terms {
		var found []joinKey
		if q, ok := equalityOf(term, j.left.head().has, j.right.head().has); ok {
			found = e.joinKeys(q, left, right)
		}
		if found == nil {
			others = append(others, term)
		}
		keys = append(keys, found...)
	}
	slices.SortFunc(keys, compareKeys)
	return slices.CompactFunc(keys, func(a, b joinKey) bool { return compareKeys(a, b) == 0 }), others
}

// joinKeys returns the keys for an equality, or nil if its type cannot be a key.
func (e *emitter) joinKeys(q equality, left, right *rows) []joinKey {
	l, r := e.value(left, q.left), e.value(right, q.right)
	common, err := translate.Common(q.left.Span, l.Type, r.Type)
	zero, ok := translate.Zero(common)
	if err != nil || !ok || common.Object || common.Kind == columnar.List || common.Kind == columnar.JSON {
		return nil // as a condition, it is translated or refused
	}
	nullsMatch := q.nullsMatch && l.Type.Nullable && r.Type.Nullable
	// The verb matches numbers by value, and no conversion can then overflow.
	byValue := common.Kind == columnar.Decimal && !nullsMatch
	if !byValue && !l.Type.SameValues(r.Type.Type) {
		l, r = must(e.env(left).As(q.left, common)), must(e.env(right).As(q.right, common))
	}
	if !nullsMatch {
		return []joinKey{{[2]translate.Value{l, r}}}
	}
	l.Text, r.Text = l.Wrap("(", ") ?? "+zero), r.Wrap("(", ") ?? "+zero)
	return []joinKey{{[2]translate.Value{l, r}}, {[2]translate.Value{e.value(left, isNull(q.left)), e.value(right, isNull(q.right))}}}
}
