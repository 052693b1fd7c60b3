package avroschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Limits of a schema.
const (
	MaxText  = 8 << 20 // bytes
	maxDepth = 200     // of definitions within each other, also through imports
	// maxNames bounds the bytes of all full names. Each has its own copy of a namespace, which can be long.
	maxNames = 32 << 20
)

var errNames = fmt.Errorf("the names of types, with their namespaces, are longer than %d MiB in all", maxNames>>20)

// Parse parses a schema. imports holds the schemas that define the names it uses, by any key.
func Parse(text string, imports map[string]string) (*Schema, error) {
	p := &parser{imports: maps.Clone(imports), named: map[string]*Type{}}
	root, err := p.document(text)
	if err != nil {
		return nil, err
	}
	encodeDefaults(p.fields)
	return &Schema{Root: root, own: p.own}, nil
}

type parser struct {
	imports   map[string]string // those not parsed yet
	named     map[string]*Type
	defined   map[string]bool // by the current document; two documents may define the same name
	fields    []*Field        // of all records
	own       []*Type
	depth     int
	importing int // how many documents are open, besides the first
	names     int // bytes of the full names so far
}

func (p *parser) document(text string) (*Type, error) {
	if len(text) > MaxText {
		return nil, fmt.Errorf("the schema is longer than %d MiB", MaxText>>20)
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, fmt.Errorf("the schema is not JSON: %w", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("the schema is not JSON: text follows its end")
	}
	outer := p.defined
	defer func() { p.defined = outer }()
	p.defined = map[string]bool{}
	return p.parse(v, "")
}

func (p *parser) parse(v any, namespace string) (*Type, error) {
	if p.depth++; p.depth > maxDepth {
		return nil, fmt.Errorf("types are nested more than %d deep", maxDepth)
	}
	defer func() { p.depth-- }()
	switch v := v.(type) {
	case string:
		if k := slices.Index(kindNames[:Record], v); k >= 0 {
			return &Type{Kind: Kind(k)}, nil
		}
		return p.resolve(v, namespace)
	case []any:
		return p.union(v, namespace)
	case map[string]any:
		return p.definition(v, namespace)
	}
	return nil, errors.New("a type is missing, or is no name, array or object")
}

// resolve finds a named type. It parses imports until one defines it, first that of the same name.
func (p *parser) resolve(name, namespace string) (*Type, error) {
	full, err := p.qualify(name, namespace)
	if err != nil {
		return nil, err
	}
	p.importing++
	defer func() { p.importing-- }()
	for p.named[full] == nil && len(p.imports) > 0 {
		key := full
		if _, ok := p.imports[key]; !ok {
			key = slices.Min(slices.Collect(maps.Keys(p.imports)))
		}
		text := p.imports[key]
		delete(p.imports, key)
		if _, err := p.document(text); err != nil {
			return nil, fmt.Errorf("reference %s: %w", key, err)
		}
	}
	if t := cmp.Or(p.named[full], p.named[name]); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("unknown type %q", full)
}

// qualify is fullName within maxNames.
func (p *parser) qualify(name, namespace string) (string, error) {
	if p.names += len(name) + len(namespace); p.names > maxNames {
		return "", errNames
	}
	return fullName(name, namespace), nil
}

func (p *parser) union(branches []any, namespace string) (*Type, error) {
	t, seen := &Type{Kind: Union}, map[[2]string]bool{}
	for _, v := range branches {
		b, err := p.parse(v, namespace)
		if err != nil {
			return nil, err
		}
		key := [2]string{b.Kind.String(), b.Name}
		switch {
		case b.Kind == Union:
			return nil, errors.New("a union directly holds a union")
		case seen[key]:
			return nil, fmt.Errorf("a union holds %s twice", b)
		}
		seen[key], t.Branches = true, append(t.Branches, b)
	}
	return t, nil
}

// definition parses a type that is written as an object. What remains of def is its Attributes.
func (p *parser) definition(def map[string]any, namespace string) (t *Type, err error) {
	v := take(def, "type")
	name, _ := v.(string)
	if name == "error" {
		name = "record"
	}
	k := slices.Index(kindNames[:Union], name)
	if k < 0 {
		return p.parse(v, namespace)
	}
	t = &Type{Kind: Kind(k), Attributes: def}
	switch t.Kind {
	case Record, Enum, Fixed:
		err = p.define(t, namespace)
	case Array:
		t.Elem, err = p.parse(take(def, "items"), namespace)
	case Map:
		t.Elem, err = p.parse(take(def, "values"), namespace)
	}
	t.setLogical()
	return t, err
}

// define completes a named type.
func (p *parser) define(t *Type, namespace string) (err error) {
	name, _ := take(t.Attributes, "name").(string)
	if own, ok := take(t.Attributes, "namespace").(string); ok {
		namespace = own
	}
	if t.Name, err = p.qualify(name, namespace); err != nil {
		return err
	}
	namespace, name = splitName(t.Name)
	switch {
	case name == "":
		return fmt.Errorf("a definition of type %s has no name", t.Kind)
	case p.defined[t.Name] || slices.Contains(kindNames[:Record], t.Name):
		return fmt.Errorf("the name %s is defined twice", t.Name)
	}
	p.named[t.Name], p.defined[t.Name] = t, true
	if p.importing == 0 {
		p.own = append(p.own, t)
	}
	t.aliases, t.oddAliases = takeAliases(t.Attributes)
	for i, alias := range t.aliases {
		if t.aliases[i], err = p.qualify(alias, namespace); err != nil {
			return err
		}
	}
	ok := false
	switch t.Kind {
	case Record:
		return p.record(t, namespace)
	case Enum:
		t.Symbols, ok = texts(take(t.Attributes, "symbols"))
		if !ok || len(slices.Compact(slices.Sorted(slices.Values(t.Symbols)))) < len(t.Symbols) {
			return fmt.Errorf("%s needs symbols, an array of distinct names", t)
		}
	case Fixed:
		if t.Size, ok = natural(take(t.Attributes, "size")); !ok {
			return fmt.Errorf("%s needs a size", t)
		}
	}
	return nil
}

func (p *parser) record(t *Type, namespace string) (err error) {
	fields, ok := take(t.Attributes, "fields").([]any)
	if !ok {
		return fmt.Errorf("%s needs fields, an array", t)
	}
	seen := map[string]bool{}
	for _, v := range fields {
		def, _ := v.(map[string]any)
		f := &Field{attributes: def}
		if f.Name, _ = take(def, "name").(string); f.Name == "" {
			return fmt.Errorf("a field of %s has no name", t)
		}
		if seen[f.Name] {
			return fmt.Errorf("%s has the field %s twice", t, f.Name)
		}
		if f.Type, err = p.parse(take(def, "type"), namespace); err != nil {
			return fmt.Errorf("field %.200s: %w", f.Name, err)
		}
		f.Aliases, f.oddAliases = takeAliases(def)
		seen[f.Name] = true
		t.Fields = append(t.Fields, f)
		p.fields = append(p.fields, f)
	}
	return nil
}

// debeziumTimes are the types that Debezium names only by the attribute connect.name.
var debeziumTimes = map[string]string{
	"io.debezium.time.Date":           Date,
	"io.debezium.time.Timestamp":      LocalTimestampMillis,
	"io.debezium.time.MicroTimestamp": LocalTimestampMicros,
	"io.debezium.time.NanoTimestamp":  LocalTimestampNanos,
}

// setLogical adopts the logical type if it is valid. The specification has any other ignored.
func (t *Type) setLogical() {
	name, ok := t.Attributes["logicalType"].(string)
	if !ok {
		name = debeziumTimes[t.ConnectName()]
	}
	valid := false
	switch name {
	case Decimal:
		precision, _ := natural(t.Attributes["precision"])
		scale, ok := natural(t.Attributes["scale"])
		valid = (t.Kind == Bytes || t.Kind == Fixed) && precision > 0 && scale <= precision && (ok || t.Attributes["scale"] == nil)
		if valid {
			t.Precision, t.Scale = precision, scale
		}
	case BigDecimal:
		valid = t.Kind == Bytes
	case UUID:
		valid = t.Kind == String || t.Kind == Fixed && t.Size == 16
	case Date:
		valid = t.Kind == Int
	case TimestampMillis, TimestampMicros, TimestampNanos, LocalTimestampMillis, LocalTimestampMicros, LocalTimestampNanos:
		valid = t.Kind == Long
	}
	if valid {
		t.Logical = name
	}
}

// take removes a member from a definition and returns it.
func take(def map[string]any, key string) any {
	v := def[key]
	delete(def, key)
	return v
}

// takeAliases removes the aliases from a definition. They are odd, and count as none, unless they are strings.
func takeAliases(def map[string]any) (_ []string, odd bool) {
	_, present := def["aliases"]
	aliases, ok := texts(take(def, "aliases"))
	return aliases, present && !ok
}

// texts converts an array of strings.
func texts(v any) (all []string, ok bool) {
	items, ok := v.([]any)
	for _, item := range items {
		s, ok := item.(string)
		if !ok {
			return nil, false
		}
		all = append(all, s)
	}
	return all, ok
}

// natural converts a number from 0 to the largest int32.
func natural(v any) (int, bool) {
	text, _ := v.(json.Number)
	n, err := strconv.ParseUint(string(text), 10, 31)
	return int(n), err == nil
}
