// Package bind connects Go types with what the engine has: a Row with the columns of a batch, a State
// with stored bytes, a Config with a node's YAML.
//
// A type is inspected once, by reflection. From then on rows and states are reached through
// offsets, so fields of fixed size cost neither reflection nor an allocation.
package bind

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unicode"
)

// JSON is the text of a json column.
type JSON = json.RawMessage

// maxDepth limits the nesting of a type, and so ends the inspection of one that contains itself.
const maxDepth = 16

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	dateType     = reflect.TypeFor[Date]()
	decimalType  = reflect.TypeFor[Decimal]()
	jsonType     = reflect.TypeFor[JSON]()
)

// isTime also holds for a type that is defined as time.Time.
func isTime(t reflect.Type) bool { return t.Kind() == reflect.Struct && t.ConvertibleTo(timeType) }

func isDecimal(t reflect.Type) bool { return t == decimalType }

// isObject reports whether t is a struct whose fields are bound one by one.
func isObject(t reflect.Type) bool { return t.Kind() == reflect.Struct && !isTime(t) && !isDecimal(t) }

// member is a field of a struct. Its Offset and Index start at that struct, also if it is embedded.
type member struct {
	reflect.StructField
	name      string   // in YAML, columns and state
	options   []string // what follows the name in the tag
	json      string   // its jsonName, unless the tag millrace names it
	generated bool     // it is a field of a Protobuf message
	tagged    bool     // the tag millrace names it
}

// membersOf lists the fields of a struct. In place of an embedded struct for which flattens holds, it lists that one's fields.
func membersOf(t reflect.Type, unexported bool, flattens func(reflect.Type) bool) ([]member, error) {
	var all []member
	for f := range t.Fields() {
		tag := strings.Split(f.Tag.Get("millrace"), ",")
		switch {
		case tag[0] == "-" || f.Name == "_":
		case f.Anonymous && tag[0] == "" && flattens(f.Type):
			inner, err := membersOf(f.Type, unexported, flattens)
			if err != nil {
				return nil, err
			}
			for _, m := range inner {
				m.Offset, m.Index = f.Offset+m.Offset, append([]int{f.Index[0]}, m.Index...)
				if jsonName(f) == "-" && !m.tagged {
					m.json = "-"
				}
				all = append(all, m)
			}
		case !f.IsExported() && !unexported:
		case tag[0] == "":
			all = append(all, member{StructField: f, name: snakeCase(f.Name), options: tag[1:], json: jsonName(f), generated: isMessage(t)})
		default:
			all = append(all, member{StructField: f, name: tag[0], options: tag[1:], tagged: true})
		}
	}
	if len(all) == 0 && t.NumField() > 0 && !t.Field(0).IsExported() && !unexported {
		return nil, fmt.Errorf("%s has no exported field", t)
	}
	taken := map[string]string{}
	for _, m := range all {
		if other, twice := taken[m.name]; twice {
			return nil, fmt.Errorf("the fields %s and %s are both named %s; rename one with a tag such as `millrace:\"other\"`", other, m.Name, m.name)
		}
		taken[m.name] = m.Name
	}
	return all, nil
}

// snakeCase turns UserID into user_id, HTTPStatus into http_status, and URLs into urls.
func snakeCase(name string) string {
	var b strings.Builder
	runes := []rune(name)
	lower := func(i int) bool { return i < len(runes) && unicode.IsLower(runes[i]) }
	for i, r := range runes {
		if i > 0 && unicode.IsUpper(r) && runes[i-1] != '_' {
			plural := lower(i+1) && runes[i+1] == 's' && !lower(i+2)
			if !unicode.IsUpper(runes[i-1]) || lower(i+1) && !plural {
				b.WriteByte('_')
			}
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// place is where a value stands in the type under inspection, as Go writes it: Order.Lines.Price.
type place struct {
	text      string
	depth     int
	generated bool // it is within a Protobuf message, whose fields the program cannot edit
	plain     bool // a trial asks whether the type can do without conversions and links
}

// generatedRemedy replaces advice to edit a struct.
const generatedRemedy = "read the record with `format: bytes` and call proto.Unmarshal, emit the bytes of proto.Marshal, or use a struct of your own"

func top(t reflect.Type) place {
	if t.Kind() == reflect.Pointer && isObject(t.Elem()) {
		t = t.Elem()
	}
	return place{text: t.Name()}
}

func (p place) field(name string) place {
	p.text = strings.TrimPrefix(p.text+"."+name, ".")
	return p.element()
}

func (p place) element() place {
	p.depth++
	return p
}

func (p place) errorf(format string, args ...any) error {
	if p.depth == 0 || p.text == "" {
		return fmt.Errorf(format, args...)
	}
	return fmt.Errorf("field %s: %w", p.text, fmt.Errorf(format, args...))
}

func (p place) checkDepth() error {
	switch {
	case p.depth <= maxDepth:
		return nil
	case p.generated:
		return p.errorf("the message contains itself, or has more than %d levels; %s", maxDepth, generatedRemedy)
	}
	return p.errorf("the type contains itself, or has more than %d levels", maxDepth)
}

func (p place) unsupported(t reflect.Type, instead string) error {
	if p.generated {
		instead = generatedRemedy
	}
	return p.errorf("the type %s is not supported; %s", t, instead)
}

// nullRemedy says what to do about a null that does not fit.
func (p place) nullRemedy() string {
	if p.generated {
		return "declare that field optional, or replace the null before, as in x ?? 0"
	}
	return "make that a pointer"
}
