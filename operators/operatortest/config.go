package operatortest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// Config is a node's configuration as Go values, keyed by the names in Spec.Fields:
//
//	String, Enum, Expr   string
//	Int, Size            int or int64
//	Float                float64 or int
//	Boolean              bool
//	Duration             string as in YAML, or time.Duration
//	Period, Zone         string as in YAML
//	Names                string or []string
//	ExprMap, StringMap   Map
//	Mapping              Config
//	Mappings             []Config, each with its name under the key ""
//	List                 []Config
//
// Omitted fields get their defaults. In error positions, the file is the field's path and
// the column is the rune within an expression, counted from 1.
type Config map[string]any

// Map is an ordered mapping: pairs of a name and an expression or text.
type Map [][2]string

func (c Config) build(fields []spec.Field, path string) (spec.Config, error) {
	out := spec.Config{Pos: position(path), Values: map[string]spec.Value{}}
	for name := range c {
		if !slices.ContainsFunc(fields, func(f spec.Field) bool { return f.Name == name }) {
			return out, fmt.Errorf("config: no field %s%s", path, name)
		}
	}
	for _, f := range fields {
		var v spec.Value
		var err error
		if given, ok := c[f.Name]; ok {
			v, err = value(f, given, path+f.Name)
		} else {
			v, err = defaultValue(f, path+f.Name)
		}
		if err != nil {
			return out, err
		}
		out.Values[f.Name] = v
	}
	return out, nil
}

func position(path string) spec.Pos { return spec.Pos{File: path, Line: 1, Col: 1} }

func defaultValue(f spec.Field, path string) (spec.Value, error) {
	v := spec.Value{Type: f.Type, Pos: position(path)}
	if f.Type == spec.Zone {
		v.Zone = time.UTC
	}
	if f.Type == spec.Mapping {
		sub, err := Config{}.build(f.Fields, path+".")
		v.Sub = &sub
		return v, err
	}
	if f.Default == "" {
		return v, nil
	}
	var given any = f.Default
	var err error
	switch f.Type {
	case spec.Int:
		given, err = strconv.ParseInt(f.Default, 10, 64)
	case spec.Size:
		given, err = bytesize.Parse(f.Default)
	case spec.Float:
		given, err = strconv.ParseFloat(f.Default, 64)
	case spec.Boolean:
		given, err = strconv.ParseBool(f.Default)
	case spec.Names:
		given = strings.Split(strings.Trim(f.Default, "[] "), ",")
	}
	if err != nil {
		return v, fmt.Errorf("config: default of %s: %w", path, err)
	}
	v, err = value(f, given, path)
	v.Set = false
	return v, err
}

func value(f spec.Field, given any, path string) (spec.Value, error) {
	v := spec.Value{Type: f.Type, Pos: position(path), Set: true}
	wrong := fmt.Errorf("config: %s is a %s and was given a %T", path, f.Type, given)
	if word, ok := given.(string); ok && f.Type == spec.Duration && slices.Contains(f.Values, word) {
		return text(word, f.Type, path), nil
	}
	switch f.Type {
	case spec.String, spec.Enum, spec.Expr:
		s, ok := given.(string)
		if !ok {
			return v, wrong
		}
		v = text(s, f.Type, path)
	case spec.Int, spec.Size:
		switch n := given.(type) {
		case int:
			v.Int = int64(n)
		case int64:
			v.Int = n
		default:
			return v, wrong
		}
	case spec.Float:
		switch n := given.(type) {
		case int:
			v.Float = float64(n)
		case float64:
			v.Float = n
		default:
			return v, wrong
		}
	case spec.Boolean:
		b, ok := given.(bool)
		if !ok {
			return v, wrong
		}
		v.Bool = b
	case spec.Duration:
		if word, ok := given.(string); ok && slices.Contains(f.Values, word) {
			v.Text = word
			break
		}
		d, err := durationOf(given)
		if err != nil {
			return v, fmt.Errorf("config: %s: %w", path, err)
		}
		v.Duration = d
	case spec.Period:
		p, err := calendar.ParsePeriod(fmt.Sprint(given))
		if err != nil {
			return v, fmt.Errorf("config: %s: %w", path, err)
		}
		v.Int, v.Unit = p.Count, string(p.Unit)
	case spec.Zone:
		zone, err := calendar.Zone(fmt.Sprint(given))
		if err != nil {
			return v, fmt.Errorf("config: %s: %w", path, err)
		}
		v.Zone = zone
	case spec.Names:
		names, ok := given.([]string)
		if one, single := given.(string); single {
			names, ok = []string{one}, true
		}
		if !ok {
			return v, wrong
		}
		for i, n := range names {
			v.Names = append(v.Names, text(strings.TrimSpace(n), spec.String, fmt.Sprintf("%s[%d]", path, i)))
		}
	case spec.ExprMap, spec.StringMap:
		m, ok := given.(Map)
		if !ok {
			return v, wrong
		}
		for _, pair := range m {
			v.Map = append(v.Map, spec.Entry{Key: pair[0], Pos: position(path + "." + pair[0]), Value: text(pair[1], spec.Expr, path+"."+pair[0])})
		}
	case spec.Mapping:
		m, ok := given.(Config)
		if !ok {
			return v, wrong
		}
		sub, err := m.build(f.Fields, path+".")
		v.Sub = &sub
		return v, err
	case spec.Mappings:
		list, ok := given.([]Config)
		if !ok {
			return v, wrong
		}
		for _, m := range list {
			name, m := fmt.Sprint(m[""]), maps.Clone(m)
			delete(m, "")
			one, err := value(spec.Field{Type: spec.Mapping, Fields: f.Fields}, m, path+"."+name)
			if err != nil {
				return v, err
			}
			v.Map = append(v.Map, spec.Entry{Key: name, Pos: one.Pos, Value: one})
		}
	case spec.List:
		list, ok := given.([]Config)
		if !ok {
			return v, wrong
		}
		for i, m := range list {
			sub, err := m.build(f.Fields, fmt.Sprintf("%s[%d].", path, i))
			if err != nil {
				return v, err
			}
			v.List = append(v.List, sub)
		}
	default:
		return v, wrong
	}
	return v, nil
}

func text(s string, typ spec.Type, path string) spec.Value {
	return spec.Value{Type: typ, Pos: position(path), Set: true, Text: s,
		Locate: func(rune int) spec.Pos { return spec.Pos{File: path, Line: 1, Col: rune + 1} }}
}

func durationOf(given any) (time.Duration, error) {
	switch d := given.(type) {
	case time.Duration:
		return d, nil
	case string:
		return time.ParseDuration(d)
	}
	return 0, fmt.Errorf("a duration was given as %T", given)
}
