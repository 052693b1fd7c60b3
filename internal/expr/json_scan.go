package expr

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/presence"
)

// These functions work on undecoded values; see untyped_columns.go.

// maxScanDepth bounds how often appendScanned passes over the same text.
const maxScanDepth = 16

// scan makes v the tagged value of some JSON, of which an array or an object has only its text. After an error v is null.
func (v *value) scan(j string) error {
	switch j = trimJSON(j); {
	case j == "" || j == `"`:
		*v = nullValue
		return errBadJSON
	case j[0] == '[':
		*v = value{k: kList, s: j}
	case j[0] == '{':
		*v = value{k: kObject, s: j}
	default:
		return v.decodeScalar(j)
	}
	return nil
}

func (v *value) isUndecoded() bool { return v.x == nil && v.k.nested() && !v.null }

// eachElement passes the texts of the elements of an undecoded array to yield, until that returns false. It reports whether v is an
// array whose end was reached.
func eachElement(v *value, yield func(text string) bool) bool {
	if v.k != kList {
		return false
	}
	sc := jsonCursor{text: v.s, at: 1}
	for sc.more(']') {
		if text, ok := sc.value(); !ok || !yield(text) {
			return false
		}
	}
	return !sc.bad
}

// rawPart is a member or an element with its JSON text.
type rawPart struct{ name, text string }

// appendScanned is appendJSON for the text of a value. depth counts the arrays and objects around it.
func appendScanned(dst []byte, text string, depth int) ([]byte, error) {
	var v value
	switch err := v.scan(text); {
	case err != nil:
		return nil, err
	case !v.isUndecoded() || len(dst) > MaxValueBytes:
		return appendJSON(dst, &v)
	}
	var few [8]rawPart
	parts, err := appendRawParts(few[:0], &v)
	if err != nil {
		return nil, err
	}
	if depth > maxScanDepth || slices.ContainsFunc(parts, func(p rawPart) bool { return p.name == presence.Member }) {
		if v, err = new(rowMemory).decodeJSON(text); err != nil {
			return nil, err
		}
		return appendJSON(dst, &v)
	}
	dst = append(dst, v.s[0])
	for i, p := range parts {
		if i > 0 {
			dst = append(dst, ',')
		}
		if v.k == kObject {
			if dst, err = appendJSONText(dst, p.name); err != nil {
				return nil, err
			}
			dst = append(dst, ':')
		}
		if dst, err = appendScanned(dst, p.text, depth+1); err != nil {
			return nil, err
		}
	}
	return append(dst, v.s[len(v.s)-1]), nil
}

// appendRawParts appends the elements of an undecoded array, or the members of an object as Eval.objectValue orders them.
func appendRawParts(parts []rawPart, v *value) ([]rawPart, error) {
	sc, end := jsonCursor{text: v.s, at: 1}, byte(']')
	if v.k == kObject {
		end = '}'
	}
	for sc.more(end) {
		var p rawPart
		ok := true
		if v.k == kObject {
			p.name, ok = sc.name()
		}
		if ok {
			p.text, ok = sc.value()
		}
		if !ok {
			return nil, errBadJSON
		}
		parts = append(parts, p)
	}
	if sc.bad {
		return nil, errBadJSON
	}
	if v.k == kObject {
		slices.SortStableFunc(parts, func(a, b rawPart) int { return compareNames(a.name, b.name) })
		parts = slices.CompactFunc(parts, func(a, b rawPart) bool { return a.name == b.name })
	}
	return parts, nil
}
