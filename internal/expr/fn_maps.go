package expr

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/contract/undeclared"
)

func init() { addBuiltins(mapFunctions) }

var mapFunctions = []builtin{
	mapFunction("keys", "keys(m {T}) [string]", "The keys of a map or the names of an object, in ascending order.",
		Example{`keys({b: 1, a: 2})`, `["a", "b"]`},
		listing(func(*shape) *shape { return plain(kString) }, func(_ *Eval, key, _ value) value { return key })),
	mapFunction("values", "values(m {T}) [T]", "The values of a map or an object, in the order of `keys`.",
		Example{`values({b: 1, a: 2})`, `[2, 1]`},
		listing(func(s *shape) *shape { return s }, func(_ *Eval, _, v value) value { return v })),
	mapFunction("entries", "entries(m {T}) [{key: string, value: T}]", "The keys with their values, in the order of `keys`.",
		Example{`entries({a: 2})[0].key`, `"a"`}, listing(entryShape, entry)),
	{
		Function: Function{Name: "to_map", Category: "maps", Signatures: []string{"to_map(entries [{key: string, value: T}]) {T}", "to_map(object) {T}"},
			Doc:      "The map with these entries, or with the members of an object or of JSON. If a key repeats, its last entry counts.",
			Nulls:    "null in, null out; an entry whose key is null is left out",
			Errors:   "JSON that is neither an object nor an array of entries",
			Examples: []Example{{`to_map(filter(entries({a: 1, b: 2}), .value > 1)).b`, "2"}}},
		special: checkToMap,
	},
	{
		Function: Function{Name: "merge", Category: "maps", Signatures: []string{"merge(a {T}, b {T}, ...) {T}"},
			Doc:      "The members of all arguments; if a name repeats, the last wins. The result is an object if all arguments are, and otherwise a map.",
			Nulls:    "a null argument counts as empty",
			Errors:   notAnObject,
			Examples: []Example{{`values(merge({a: 1, b: 2}, {b: 3}))`, "[1, 3]"}}},
		special: checkMerge,
	},
	mapFunction("without", "without(m {T}, key string, ...) {T}", "The map or object without these keys. For an object they are constants that name its members.",
		Example{`keys(without({a: 1, b: 2}, "a"))`, `["b"]`}, checkWithout),
}

const notAnObject = "JSON that is not an object"

func mapFunction(name, signature, doc string, example Example, check func(*checker, *call) (node, *Error)) builtin {
	b := arrayFunction(name, signature, doc, example, check)
	b.Category, b.Errors = "maps", notAnObject
	return b
}

// needObject checks that the argument of a function is a map or an object, or makes JSON check it for each row.
func (c *checker) needObject(n node, function string) (node, *Error) {
	switch i := n.info(); i.t.kind {
	case kObject:
		return n, nil
	case kJSON, kAny:
		return c.convert(n, mapOf(untyped)), nil
	default:
		return nil, c.errorf(i, "type-mismatch", "", "%s works on a map or an object, got %s", function, i.t.kind)
	}
}

// listing types a function that returns an element for each member. elem maps the shape of the members
// to that of the elements.
func listing(elem func(*shape) *shape, of func(e *Eval, key, v value) value) func(*checker, *call) (node, *Error) {
	return func(c *checker, cl *call) (node, *Error) {
		args, err := c.checkKinds(cl, 1, kObject)
		if err != nil {
			return nil, err
		}
		s := listOf(elem(shapeOf(args[0]).anyMember().orUntyped()))
		return shortListing(c.strictCall(s, spanOf(cl.at), func(e *Eval, args []value) (value, error) {
			m := e.present(args[0].x)
			if err := cmp.Or(e.step(len(m.names)), e.build(len(m.names))); err != nil {
				return nullValue, err
			}
			elems := fromSlab(&e.values, len(m.names))
			for i, name := range m.names {
				elems[i] = of(e, value{k: kString, s: name}, m.values[i])
			}
			return e.listValue(elems), nil
		}, args...), cl.name, args[0]), nil
	}
}

var entryNames = []string{"key", "value"}

func entryShape(values *shape) *shape {
	return objectOf([]field{{name: "key", shape: plain(kString)}, {name: "value", shape: values}})
}

func entry(e *Eval, key, v value) value {
	return e.compositeValue(kObject, entryNames, append(fromSlab(&e.values, 2)[:0], key, v))
}

func checkToMap(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kAny)
	if err != nil {
		return nil, err
	}
	s, values := shapeOf(args[0]).asPart(), untyped
	switch {
	case s.kind == kObject:
		values = s.anyMember()
	case s.kind == kAny, s.kind == kList && s.elem.orUntyped().kind == kAny:
	case s.kind == kList && slices.Equal(s.elem.names, entryNames) && slices.Contains([]kind{kString, kAny}, s.elem.field("key").kind):
		values = s.elem.field("value")
	default:
		return nil, c.errorf(args[0].info(), "type-mismatch", "for instance to_map(map(items, {{key: .sku, value: .qty}}))",
			"to_map takes an object, or a list of {key: string, value: ...}")
	}
	return c.strictCall(mapOf(values.orUntyped()).orNull(s.null), spanOf(cl.at), toMap, args...), nil
}

var errEntries = errors.New("to_map takes an object, or an array of objects with a key that is a string and a value")

func toMap(e *Eval, args []value) (value, error) {
	if args[0].k == kObject {
		m := args[0]
		m.x = e.present(m.x)
		return m, nil
	}
	if args[0].k != kList {
		return nullValue, errEntries
	}
	entries := args[0].elems()
	if err := cmp.Or(e.step(len(entries)), e.build(len(entries))); err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, len(entries))[:0], fromSlab(&e.values, len(entries))[:0]
	for _, entry := range slices.Backward(entries) {
		if entry.null {
			continue
		}
		if entry.k != kObject {
			return nullValue, errEntries
		}
		key, named := entry.member("key")
		if !named || !key.null && key.k != kString {
			return nullValue, errEntries
		}
		v, _ := entry.member("value")
		if !key.null {
			names, values = append(names, key.s), append(values, v)
		}
	}
	return e.objectValue(names, values), nil
}

func checkMerge(c *checker, cl *call) (node, *Error) {
	if len(cl.args) < 2 {
		return nil, argumentCount(cl)
	}
	args, err := c.checkArgs(cl, 0)
	if err != nil {
		return nil, err
	}
	s := objectOf(nil)
	for i := range args {
		if args[i], err = c.needObject(args[i], cl.name); err != nil {
			return nil, err
		}
		s = merged(s, shapeOf(args[i]))
	}
	return lenientCall(s, spanOf(cl.at), func(e *Eval, args []value) (value, error) { return e.merge(s, args) }, args...), nil
}

// merged returns the shape of merge(a, b), where a is not null.
func merged(a, b *shape) *shape {
	twoStars := a.field(undeclared.Member) != nil && b.field(undeclared.Member) != nil
	if a.isMap() || b.isMap() || twoStars && (a.keepsUndeclared || b.keepsUndeclared) {
		return mapOf(common(a.anyMember(), b.anyMember()))
	}
	fields := slices.Clone(a.fields)
	for _, f := range b.fields {
		switch i := slices.IndexFunc(fields, func(o field) bool { return o.name == f.name }); {
		case i < 0:
			fields = append(fields, field{name: f.name, shape: f.orNull(b.null), undeclared: f.undeclared})
		case b.null, b.field(presence.Member) != nil:
			fields[i].shape = common(fields[i].shape, f.shape)
		default:
			fields[i].shape = f.shape
		}
	}
	return objectOf(fields)
}

// merge returns the members of all objects. Those of the result's shape s that none has are null.
func (e *Eval) merge(s *shape, objects []value) (value, error) {
	always := s.names
	n := len(always)
	objects = cloneInSlab(&e.values, objects)
	for i := range objects {
		if o := &objects[i]; !o.null {
			o.x = e.withoutAbsent(o.x)
			if !s.keepsUndeclared {
				o.x = e.flattened(o.x)
			}
			n += len(o.x.names)
		}
	}
	if err := cmp.Or(e.step(n), e.build(n)); err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, n+1)[:0], fromSlab(&e.values, n+1)[:0]
	for _, o := range slices.Backward(objects) {
		if !o.null {
			names, values = append(names, o.x.names...), append(values, o.x.values...)
		}
	}
	if slices.Contains(always, presence.Member) {
		values = append(values, e.absentFrom(always, names))
		names = append(names, presence.Member)
	}
	for _, name := range always {
		names, values = append(names, name), append(values, value{null: true, inline: s.keepsUndeclared && name == undeclared.Member})
	}
	return e.objectValue(names, values), nil
}

func checkWithout(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 2, append([]kind{kObject}, slices.Repeat([]kind{kString}, len(cl.args))...)...)
	if err != nil {
		return nil, err
	}
	s := shapeOf(args[0])
	if !s.isMap() {
		if s, err = c.withoutFields(s, args[1:]); err != nil {
			return nil, err
		}
	}
	return exactCall(s, spanOf(cl.at), func(e *Eval, args []value) (value, error) {
		if s.isMap() {
			return without(e, e.flattened(args[0].x), args[1:])
		}
		return without(e, args[0].x, args[1:])
	}, args...), nil
}

func (c *checker) withoutFields(s *shape, keys []node) (*shape, *Error) {
	fields := slices.Clone(s.fields)
	for _, key := range keys {
		name, ok := constOf(key)
		switch {
		case !ok:
			return nil, c.errorf(key.info(), "not-constant", "make it a map with to_map(...)", "the member of an object must be named by a constant")
		case s.field(name.s) == nil:
			return nil, c.errorf(key.info(), "unknown-column", memberHint(name.s, s.names, s.keepsUndeclared), "the object has no member %q", name.s)
		}
		fields = slices.DeleteFunc(fields, func(f field) bool { return f.name == name.s })
	}
	return objectOf(fields), nil
}

func without(e *Eval, m *composite, keys []value) (value, error) {
	if err := cmp.Or(e.step(len(m.names)*len(keys)), e.build(len(m.names))); err != nil {
		return nullValue, err
	}
	names, values := fromSlab(&e.names, len(m.names))[:0], fromSlab(&e.values, len(m.names))[:0]
	for i, name := range m.names {
		if !slices.ContainsFunc(keys, func(key value) bool { return key.s == name }) {
			names, values = append(names, name), append(values, m.values[i])
		}
	}
	return e.compositeValue(kObject, names, values), nil
}
