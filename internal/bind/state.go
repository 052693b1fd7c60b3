package bind

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"google.golang.org/protobuf/proto"
)

// State stores values of T as bytes, unexported fields included. The bytes name the fields of each struct,
// so they can still be read after fields were added or moved. Times come back in UTC. A type whose fields cannot
// be stored, such as a generated Protobuf message, is stored as its own methods marshal it.
type State[T any] struct {
	root   *part
	leaves []string // "lines[].price int64", sorted
	flat   bool
	skips  bool

	warnings []string
}

// part is a type within a state.
type part struct {
	typ     reflect.Type
	kind    partKind
	integer integer
	fields  []stateField // by tag
	key     *part
	elem    *part

	marshaler *marshaler
	where     place
}

type partKind uint8

const (
	wholePart partKind = iota
	fixedPart          // bools and floats, as their bits
	stringPart
	bytesPart
	timePart
	structPart
	pointerPart
	arrayPart
	slicePart
	mapPart
	zonePart // a struct; see netip.go
	marshaledPart
)

type stateField struct {
	*part
	tag    uint32 // a hash of the name
	offset uintptr
}

const leafSeparator = "; "

// StateOf inspects T. The error names the field that cannot be stored.
func StateOf[T any]() (*State[T], error) { return StateAs[T](reflect.TypeFor[T]()) }

// StateAs is StateOf for a type that is made at run time. T must have the same memory.
func StateAs[T any](t reflect.Type) (*State[T], error) {
	in := stateInspector{flat: true}
	root, err := in.inspect(t, "", top(t))
	if err != nil {
		return nil, err
	}
	slices.Sort(in.leaves)
	return &State[T]{root, in.leaves, in.flat, in.skips, in.warnings}, nil
}

// Layout names every stored field with its type.
func (s *State[T]) Layout() string { return strings.Join(s.leaves, leafSeparator) }

// Flat reports whether T holds no pointer, so that its memory is all of its value.
func (s *State[T]) Flat() bool { return s.flat }

// Skips reports whether T has fields that are not stored.
func (s *State[T]) Skips() bool { return s.skips }

// Warnings names the maps in which a stored key cannot be found again.
func (s *State[T]) Warnings() []string { return s.warnings }

// Reads returns nil if bytes of the old Layout can be decoded whole, and otherwise says what has changed.
func (s *State[T]) Reads(old string) error {
	for leaf := range strings.SplitSeq(old, leafSeparator) {
		if leaf == "" && s.root.kind == structPart || slices.Contains(s.leaves, leaf) {
			continue
		}
		path, was := cutLeaf(leaf)
		for _, l := range s.leaves {
			if p, is := cutLeaf(l); p == path {
				return fmt.Errorf("%s was %s and is now %s", leafName(path), was, is)
			}
		}
		return fmt.Errorf("%s (%s) is gone, or has another shape", leafName(path), cmp.Or(was, "empty"))
	}
	return nil
}

func cutLeaf(leaf string) (path, typ string) {
	i := strings.LastIndexByte(leaf, ' ')
	return leaf[:max(i, 0)], leaf[i+1:]
}

func leafName(path string) string {
	if path == "" {
		return "the value"
	}
	return "the field " + path
}

// Append appends the encoding of v. Equal values have equal bytes. It fails only if a marshaler does, so never for the zero value.
func (s *State[T]) Append(dst []byte, v *T) (_ []byte, err error) {
	dst = s.root.encode(dst, unsafe.Pointer(v), &err)
	return dst, err
}

var errState = errors.New("the stored state does not fit its Go type")

// Decode overwrites dst. Fields that src lacks are zero.
func (s *State[T]) Decode(src []byte, dst *T) error {
	var zero T
	*dst = zero
	d := decoder{rest: src}
	d.decode(s.root, unsafe.Pointer(dst))
	if d.failed || len(d.rest) > 0 {
		return cmp.Or(d.cause, errState)
	}
	return nil
}

type stateInspector struct {
	leaves []string
	flat   bool
	skips  bool
	plain  bool // no marshaler is used

	warnings []string
}

func (in *stateInspector) inspect(t reflect.Type, path string, at place) (p *part, err error) {
	if err := at.checkDepth(); err != nil {
		return nil, err
	}
	p = &part{typ: t, marshaler: in.marshalerOf(t, at), where: at}
	k, whole := t.Kind(), false
	p.integer, whole = integerOf(t)
	leaf := func(kind partKind, name string) {
		p.kind, in.leaves = kind, append(in.leaves, strings.TrimPrefix(path+" "+name, " "))
	}
	holder := func(kind partKind, suffix string) {
		p.kind = kind
		p.elem, err = in.inspect(t.Elem(), path+suffix, at.element())
	}
	switch {
	case p.marshaler != nil:
		leaf(marshaledPart, p.marshaler.name+":"+storedName(t))
	case t == durationType:
		leaf(wholePart, "duration")
	case t == dateType:
		leaf(wholePart, "date")
	case whole:
		leaf(wholePart, k.String())
	case k == reflect.Bool, k == reflect.Float32, k == reflect.Float64:
		leaf(fixedPart, k.String())
	case k == reflect.String:
		leaf(stringPart, "string")
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		leaf(bytesPart, "bytes")
	case isTime(t):
		leaf(timePart, "time")
	case t == zoneField.Type:
		err = in.inspectFields(p, path, at)
		p.kind = zonePart
	case t.PkgPath() == "unique":
		return nil, at.unsupported(t, "a stored handle would equal no other; keep its Value() in the state")
	case k == reflect.Struct:
		if t == reflect.TypeFor[time.Location]() {
			_ = time.Local.String() // loads the zone, whose fields are empty until its first use
		}
		err = in.inspectFields(p, path, at)
		if len(p.fields) == 0 && path != "" {
			leaf(structPart, "{}")
		}
	case k == reflect.Pointer:
		holder(pointerPart, "*")
	case k == reflect.Array:
		holder(arrayPart, fmt.Sprintf("[%d]", t.Len()))
	case k == reflect.Slice:
		holder(slicePart, "[]")
	case k == reflect.Map:
		if p.key, err = in.inspect(t.Key(), path+"{key}", at.element()); err == nil {
			holder(mapPart, "{value}")
		}
		if err == nil && p.key.holdsPointer() {
			in.warnings = append(in.warnings, fmt.Sprintf("the keys of %s hold pointers, which are stored as copies, so no later call finds them; use values as keys", cmp.Or(at.text, t.String())))
		}
	default:
		return nil, at.unsupported(t, "state cannot hold functions, channels, interfaces or complex numbers; leave the field out with `millrace:\"-\"`, "+
			"or give the type around it MarshalBinary and UnmarshalBinary")
	}
	in.flat = in.flat && (p.kind <= fixedPart || p.kind == structPart || p.kind == arrayPart)
	return p, err
}

// marshalerOf returns nil unless t needs a marshaler and has one. A type that can do without is stored by its
// fields, as every release has stored it.
func (in *stateInspector) marshalerOf(t reflect.Type, at place) *marshaler {
	var m *marshaler
	switch {
	case in.plain:
		return nil
	case isMessage(t):
		return asProtobuf
	case hasMethods[binaryMethods](t):
		m = asBinary
	case hasMethods[textMethods](t):
		m = asText
	default:
		return nil
	}
	trial := stateInspector{plain: true}
	if _, err := trial.inspect(t, "", at); err == nil {
		return nil
	}
	return m
}

// holdsPointer reports whether == compares an address within a decoded value.
func (p *part) holdsPointer() bool {
	switch p.kind {
	case arrayPart:
		return p.elem.holdsPointer()
	case structPart:
		return slices.ContainsFunc(p.fields, func(f stateField) bool { return f.holdsPointer() })
	}
	return p.kind == pointerPart
}

// storedName identifies a marshaled type in a Layout, so that no other type is given its bytes.
func storedName(t reflect.Type) string {
	if isMessage(t) {
		return string(proto.MessageName(reflect.New(t).Interface().(proto.Message)))
	}
	name, _, _ := strings.Cut(t.Name(), "[")
	return name
}

func (in *stateInspector) inspectFields(p *part, path string, at place) error {
	p.kind = structPart
	members, err := membersOf(p.typ, true, func(t reflect.Type) bool { return isObject(t) && in.marshalerOf(t, at) == nil })
	if err != nil {
		return at.errorf("%w", err)
	}
	in.skips = in.skips || skipsFields(p.typ)
	in.flat = in.flat && !in.skips
	for _, m := range members {
		f := stateField{tag: crc32.ChecksumIEEE([]byte(m.name)), offset: m.Offset}
		if strings.Contains(m.name, ";") || slices.ContainsFunc(p.fields, func(o stateField) bool { return o.tag == f.tag }) {
			return at.field(m.Name).errorf("%q cannot be a name in this state; choose another with a tag such as `millrace:\"other\"`", m.name)
		}
		if f.part, err = in.inspect(m.Type, strings.TrimPrefix(path+"."+m.name, "."), at.field(m.Name)); err != nil {
			return err
		}
		p.fields = append(p.fields, f)
	}
	slices.SortFunc(p.fields, func(a, b stateField) int { return cmp.Compare(a.tag, b.tag) })
	return nil
}

// skipsFields reports whether a struct has fields that are not stored, which may hold anything.
func skipsFields(t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Name == "_" || f.Tag.Get("millrace") == "-"
	})
}
