package jsonschema

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// patch edits the text of an object, or of each object in an array: a source adds defaults, and a sink
// omits nulls.
type patch struct {
	// defaults are members, each after a comma. They go last, because the decoder takes the first of a name.
	defaults  []byte
	defaulted []string // their names
	omitNull  map[string]bool
	within    map[string]*patch
	values    *patch // of a map
	name      []byte // scratch
}

// newPatch returns the patch of e, or nil if there is nothing to edit. edit is called for each member of each object.
func newPatch(s shape, schema *columnar.Schema, e columnar.Entry, edit func(p *patch, name string, member shape)) *patch {
	if e.Column >= 0 {
		t := schema.Columns[e.Column].Type
		if t.Kind != columnar.List {
			return nil
		}
		inner, elem := s.inner(t)
		p := newPatch(inner, elem, rows.Element(elem), edit)
		if p != nil && t.Map != nil {
			return &patch{values: p}
		}
		return p
	}
	p := &patch{omitNull: map[string]bool{}, within: map[string]*patch{}}
	for _, e := range e.Entries {
		member, _ := s.property(e.Name)
		edit(p, e.Name, member)
		if inner := newPatch(member, schema, e, edit); inner != nil {
			p.within[e.Name] = inner
		}
	}
	if len(p.defaults)+len(p.omitNull)+len(p.within) == 0 {
		return nil
	}
	return p
}

// supplies reports whether p has a default for the column at a path, or for an object around it. p may be nil.
func (p *patch) supplies(path string) bool {
	if p == nil {
		return false
	}
	first, rest, _ := strings.Cut(path, ".")
	return slices.Contains(p.defaulted, first) || p.values.supplies(path) || p.within[first].supplies(rest)
}

func appendName(dst []byte, name string) []byte {
	return append(jsonscan.AppendString(dst, scalar.Text(name)), ':')
}

// apply appends the edited value. Text that is not JSON stays as it is, for the decoder to explain.
func (p *patch) apply(dst, v []byte) []byte {
	start := jsonscan.SkipSpace(v, 0)
	if start == len(v) {
		return append(dst, v...)
	}
	if end := jsonscan.ValidEnd(v, start); end <= start || jsonscan.SkipSpace(v, end) < len(v) {
		return append(dst, v...)
	}
	dst, _ = p.value(dst, v, start)
	return dst
}

// value appends the valid value at i, and returns the index after it. p may be nil.
func (p *patch) value(dst, v []byte, i int) ([]byte, int) {
	if p == nil || v[i] != '{' && v[i] != '[' {
		end := jsonscan.ValidEnd(v, i)
		return append(dst, v[i:end]...), end
	}
	isObject, open := v[i] == '{', len(dst)
	for i = jsonscan.SkipSpace(v, i+1); v[i] != '}' && v[i] != ']'; {
		if isObject {
			dst, i = p.member(dst, v, i)
		} else {
			dst, i = p.value(append(dst, ','), v, i)
		}
		if i = jsonscan.SkipSpace(v, i); v[i] == ',' {
			i = jsonscan.SkipSpace(v, i+1)
		}
	}
	if isObject {
		dst = append(dst, p.defaults...)
	}
	if len(dst) == open {
		dst = append(dst, ',')
	}
	dst[open] = v[i] - 2 // the first comma becomes the opening bracket, which in ASCII is two before the closing one
	return append(dst, v[i]), i + 1
}

// member appends a comma and the member at i, unless it is omitted.
func (p *patch) member(dst, v []byte, i int) ([]byte, int) {
	end := jsonscan.ValidEnd(v, i)
	p.name, _, _ = jsonscan.Unescape(p.name[:0], v, i+1)
	value := jsonscan.SkipSpace(v, jsonscan.SkipSpace(v, end)+1)
	if v[value] == 'n' && p.omitNull[string(p.name)] {
		return dst, value + len("null")
	}
	return cmp.Or(p.values, p.within[string(p.name)]).value(append(append(dst, ','), v[i:value]...), v, value)
}
