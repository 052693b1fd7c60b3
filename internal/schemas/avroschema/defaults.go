package avroschema

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
)

// maxDefaults bounds the values and bytes of all defaults of a schema. A record's default takes in those
// of its fields, so a short text can describe a vast value. Defaults beyond the bound count as none.
const maxDefaults = 4 << 20

// symbolsPerValue is how many symbols can be searched at the cost of one value.
const symbolsPerValue = 32

func encodeDefaults(fields []*Field) {
	e := defaultEncoder{budget: maxDefaults}
	for _, f := range fields {
		if v, ok := f.attributes["default"]; ok {
			e.out = []byte{}
			if e.value(f.Type, v, 0) {
				f.Default = e.out
			}
		}
	}
}

// SetType changes the type of a field. Its default stays if it is a value of t, and otherwise becomes null if t
// allows that. The default's branch moves to the front of a union, where Avro before 1.12 demands it.
func (f *Field) SetType(t *Type) {
	if t == f.Type {
		return
	}
	var candidates []any
	if v, ok := f.attributes["default"]; ok {
		candidates = append(candidates, v)
	}
	f.Type, f.Default = t, nil
	delete(f.attributes, "default")
	e := defaultEncoder{budget: maxDefaults}
	for _, v := range append(candidates, nil) {
		if i := slices.IndexFunc(t.Choices(), func(b *Type) bool { return e.value(b, v, 0) }); i >= 0 {
			if t.Kind == Union {
				t.Branches = slices.Concat(t.Branches[i:i+1], t.Branches[:i], t.Branches[i+1:])
			}
			f.attributes["default"] = v
			encodeDefaults([]*Field{f})
			return
		}
	}
}

// defaultEncoder converts defaults from their notation in a schema to the binary encoding.
type defaultEncoder struct {
	out     []byte
	budget  int
	anyText bool // any string is a value of bytes, a fixed or an enum, as for Java's parser
}

// value appends v, and reports whether it is a value of t.
func (e *defaultEncoder) value(t *Type, v any, depth int) bool {
	text, isText := v.(string)
	if e.budget -= 1 + len(text); e.budget < 0 || depth > maxDepth {
		return false
	}
	if e.anyText && (t.Kind == Bytes || t.Kind == Fixed || t.Kind == Enum) {
		return isText
	}
	switch t.Kind {
	case Null:
		return v == nil
	case Boolean:
		if v == true {
			e.out = append(e.out, 1)
			return true
		}
		e.out = append(e.out, 0)
		return v == false
	case Int, Long, Float, Double:
		return e.number(t.Kind, v)
	case String:
		e.text(text)
		return isText
	case Bytes, Fixed:
		return isText && e.bytes(t, text)
	case Enum:
		e.budget -= len(t.Symbols) / symbolsPerValue
		i := slices.Index(t.Symbols, text)
		e.long(i)
		return isText && i >= 0
	case Union:
		return e.union(t, v, depth+1)
	case Array:
		items, ok := v.([]any)
		return ok && e.block(len(items), func(i int) bool { return e.value(t.Elem, items[i], depth+1) })
	}
	members, ok := v.(map[string]any)
	if !ok || t.Kind == Record {
		return ok && e.record(t, members, depth+1)
	}
	e.budget -= len(members)
	keys := slices.Sorted(maps.Keys(members))
	return e.block(len(keys), func(i int) bool {
		return e.value(&Type{Kind: String}, keys[i], depth) && e.value(t.Elem, members[keys[i]], depth+1)
	})
}

func (e *defaultEncoder) long(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *defaultEncoder) text(s string) {
	e.long(len(s))
	e.out = append(e.out, s...)
}

func (e *defaultEncoder) number(k Kind, v any) bool {
	text, _ := v.(json.Number)
	if k == Int || k == Long {
		n, err := text.Int64()
		e.out = binary.AppendVarint(e.out, n)
		return err == nil && (k == Long || n == int64(int32(n)))
	}
	if v == "NaN" || v == "Infinity" || v == "-Infinity" {
		text = json.Number(v.(string))
	}
	x, err := strconv.ParseFloat(string(text), 64)
	if k == Float {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(x)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(x))
	}
	return err == nil
}

// bytes appends a text in which each character stands for a byte.
func (e *defaultEncoder) bytes(t *Type, text string) bool {
	runes := []rune(text)
	if t.Kind == Bytes {
		e.long(len(runes))
	}
	for _, r := range runes {
		if r > math.MaxUint8 {
			return false
		}
		e.out = append(e.out, byte(r))
	}
	return t.Kind == Bytes || len(runes) == t.Size
}

// union takes the first branch that fits.
func (e *defaultEncoder) union(t *Type, v any, depth int) bool {
	start := len(e.out)
	for i, b := range t.Branches {
		e.long(i)
		if e.value(b, v, depth) {
			return true
		}
		e.out = e.out[:start]
	}
	return false
}

func (e *defaultEncoder) record(t *Type, members map[string]any, depth int) bool {
	for _, f := range t.Fields {
		v, ok := members[f.Name]
		if !ok {
			v, ok = f.attributes["default"]
		}
		if !ok || !e.value(f.Type, v, depth) {
			return false
		}
	}
	return true
}

// block appends the n items of an array or map.
func (e *defaultEncoder) block(n int, item func(i int) bool) bool {
	if n > 0 {
		e.long(n)
	}
	for i := range n {
		if !item(i) {
			return false
		}
	}
	e.long(0)
	return true
}
