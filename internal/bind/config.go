package bind

import (
	"reflect"
	"slices"
	"strconv"

	"github.com/millrace/millrace/operators/spec"
)

// Config declares the fields of the struct C as the keys of a node, and fills a C from them.
//
// The tags doc and default describe a key, and the option secret keeps its value out of messages. A key without a
// default is required, unless it is a pointer, bool, slice or map. If *C has a method Validate() error, Decode calls it.
type Config[C any] struct{ fields []spec.Field }

// ConfigOf inspects C. The error names the field that YAML cannot set.
func ConfigOf[C any]() (*Config[C], error) {
	t := reflect.TypeFor[C]()
	if !isObject(t) {
		return nil, top(t).unsupported(t, "a configuration is a struct; use struct{} for none")
	}
	fields, err := keysOf(t, top(t))
	if err != nil {
		return nil, err
	}
	return &Config[C]{fields}, nil
}

// Fields returns the keys.
func (c *Config[C]) Fields() []spec.Field { return slices.Clone(c.fields) }

// Decode returns the values of a node that was checked against Fields. An error is a *spec.Error.
func (c *Config[C]) Decode(node spec.Config) (C, error) {
	var v C
	fill(reflect.ValueOf(&v).Elem(), node)
	if checked, ok := any(&v).(interface{ Validate() error }); ok {
		if err := checked.Validate(); err != nil {
			return v, spec.Errorf(node.Pos, "range", "%v", err)
		}
	}
	return v, nil
}

func keysOf(t reflect.Type, at place) ([]spec.Field, error) {
	if err := at.checkDepth(); err != nil {
		return nil, err
	}
	members, err := membersOf(t, false, isObject)
	if err != nil {
		return nil, at.errorf("%w", err)
	}
	keys := make([]spec.Field, len(members))
	for i, m := range members {
		if keys[i], err = keyOf(m, at.field(m.Name)); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

func keyOf(m member, at place) (f spec.Field, err error) {
	f = spec.Field{Name: m.name, Doc: m.Tag.Get("doc"), Secret: slices.Equal(m.options, []string{"secret"})}
	if len(m.options) > 0 && !f.Secret {
		return f, at.errorf("the tag's option is %q; the only one is secret", m.options[0])
	}
	t, optional := m.Type, false
	f.Default, optional = m.Tag.Lookup("default")
	if t.Kind() == reflect.Pointer {
		t, optional = t.Elem(), true
	}
	number, whole := integerOf(t)
	switch k := t.Kind(); {
	case t == durationType:
		f.Type = spec.Duration
	case whole && t != dateType:
		f.Type = spec.Int
		least, greatest := number.bounds()
		if !number.signed || number.size < 8 {
			f.Min, f.Max = strconv.FormatInt(least, 10), strconv.FormatInt(greatest, 10)
		}
	case k == reflect.Float32, k == reflect.Float64:
		f.Type = spec.Float
		if k == reflect.Float32 {
			f.Min, f.Max = "-3.4e38", "3.4e38"
		}
	case k == reflect.String:
		f.Type = spec.String
	case k == reflect.Bool:
		f.Type, optional = spec.Boolean, true
	case k == reflect.Slice && t.Elem().Kind() == reflect.String:
		f.Type, optional = spec.Names, true
	case k == reflect.Map && t.Key().Kind() == reflect.String && t.Elem().Kind() == reflect.String:
		f.Type, optional = spec.StringMap, true
	case k == reflect.Slice && isObject(t.Elem()):
		f.Type, optional = spec.List, true
		f.Fields, err = keysOf(t.Elem(), at)
	case isObject(t):
		f.Type = spec.Mapping
		f.Fields, err = keysOf(t, at)
		optional = optional || !slices.ContainsFunc(f.Fields, func(f spec.Field) bool { return f.Required })
	default:
		err = at.unsupported(m.Type, "use a bool, integer, float, string, time.Duration, []string, map[string]string, a struct or a slice of structs")
	}
	f.Required = !optional
	return f, err
}

func fill(dst reflect.Value, node spec.Config) {
	members, _ := membersOf(dst.Type(), false, isObject) // ConfigOf has seen its error
	for _, m := range members {
		field, v := dst.FieldByIndex(m.Index), node.Values[m.name]
		if field.Kind() == reflect.Pointer {
			if !v.Set && m.Tag.Get("default") == "" {
				continue
			}
			field.Set(reflect.New(field.Type().Elem()))
		}
		set(reflect.Indirect(field), v)
	}
}

func set(dst reflect.Value, v spec.Value) {
	switch t := dst.Type(); {
	case t == durationType:
		dst.SetInt(int64(v.Duration))
	case dst.CanInt():
		dst.SetInt(v.Int)
	case dst.CanUint():
		dst.SetUint(uint64(v.Int))
	case dst.CanFloat():
		dst.SetFloat(v.Float)
	case t.Kind() == reflect.String:
		dst.SetString(v.Text)
	case t.Kind() == reflect.Bool:
		dst.SetBool(v.Bool)
	case t.Kind() == reflect.Map:
		dst.Set(reflect.MakeMap(t))
		for _, e := range v.Map {
			dst.SetMapIndex(reflect.ValueOf(e.Key).Convert(t.Key()), reflect.ValueOf(e.Value.Text).Convert(t.Elem()))
		}
	case t.Kind() == reflect.Slice:
		for _, name := range v.Names {
			dst.Set(reflect.Append(dst, reflect.ValueOf(name.Text).Convert(t.Elem())))
		}
		for i, node := range v.List {
			dst.Set(reflect.Append(dst, reflect.Zero(t.Elem())))
			fill(dst.Index(i), node)
		}
	case v.Sub != nil:
		fill(dst, *v.Sub)
	}
}
