package avro

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/jsontree"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
)

// In JSON, the value of a union stands by itself, so that expressions reach it directly. It has the name of its
// branch only where it would be taken for another's:
//
//	{"__type": "shop.Refunded", "cents": 7}   a record beside another record or a map
//	{"__type": "bytes", "value": "/w=="}      anything else
//
// Numbers have none: in whichever branch, they are the same number.

const valueMember = "value"

func ambiguous(a, b *avroschema.Type, remedy string) error {
	return fmt.Errorf("the value fits both %s and %s of a union; %s", a, b, remedy)
}

// branchName returns the name of a branch as Avro's own JSON notation has it.
func branchName(b *avroschema.Type) string {
	if b.Name != "" {
		return b.Name
	}
	return b.Kind.String()
}

// branchNamed returns the index of the choice whose name is full, or else of the only one whose name without its
// namespace is short. It returns -1 if there is none.
func branchNamed(t *avroschema.Type, short, full string) int {
	choices := t.Choices()
	if i := slices.IndexFunc(choices, func(b *avroschema.Type) bool { return branchName(b) == full }); i >= 0 {
		return i
	}
	named := func(b *avroschema.Type) bool { return b.Name != "" && b.ShortName() == short }
	if i := slices.IndexFunc(choices, named); !slices.ContainsFunc(choices[i+1:], named) {
		return i
	}
	return -1
}

// countObjects returns how many branches of a union are objects in JSON, counting up to 2.
func countObjects(t *avroschema.Type) (n int) {
	if t.Kind == avroschema.Record || t.Kind == avroschema.Map {
		return 1
	}
	for i := 0; i < len(t.Branches) && n < 2; i++ {
		n += countObjects(t.Branches[i])
	}
	return n
}

// branch prints a value of b, which is a branch of union or the same type.
func (p *printer) branch(dst []byte, in *cursor, union, b *avroschema.Type) []byte {
	start := len(dst)
	dst = p.value(dst, in, b)
	if in.err != nil || len(union.Branches) < 2 {
		return dst
	}
	rivalled := b.Kind == avroschema.Record && countObjects(union) > 1
	if !rivalled && (p.connect || !mayBeMistaken(union, b, dst[start:]) || !in.spend(len(union.Branches)) || returnsTo(union, b, dst[start:])) {
		return dst
	}
	in.spend(len(b.Name) / 2)
	p.tag = jsonscan.AppendString(append(p.tag[:0], `{"`+codec.TypeColumn+`":`...), scalar.Text(branchName(b)))
	if b.Kind != avroschema.Record || b.Field(codec.TypeColumn) != nil {
		p.tag = append(p.tag, `,"`+valueMember+`":`...)
		return append(slices.Insert(dst, start, p.tag...), '}')
	}
	if len(b.Fields) > 0 {
		p.tag = append(p.tag, ',')
	}
	return slices.Replace(dst, start, start+1, p.tag...)
}

// mayBeMistaken spares most values the test of returnsTo.
func mayBeMistaken(union, b *avroschema.Type, text []byte) bool {
	switch text[0] {
	case '{':
		return only(union) == nil && (countObjects(union) > 1 || bytes.Contains(text, []byte(codec.TypeColumn)))
	case '"':
		return slices.ContainsFunc(union.Branches, func(other *avroschema.Type) bool {
			spelled := other.Kind == avroschema.Bytes || other.Kind == avroschema.Fixed || other.Kind == avroschema.String
			return other != b && (other.Kind == avroschema.Enum || isTime(other) || spelled && b.Kind != avroschema.String)
		})
	}
	return false
}

// returnsTo reports whether text is written as the branch b.
func returnsTo(union, b *avroschema.Type, text []byte) bool {
	data, err := appendFromJSON(nil, union, text)
	return err == nil && (&cursor{buf: data}).branch(union) == b
}

// named returns the choice of t that an object names and the value for it, or -1.
func (e *jsonEncoder) named(t *avroschema.Type, object *jsontree.Value) (int, *jsontree.Value) {
	if object.Kind != jsontree.Object {
		return -1, nil
	}
	members := object.Items
	if e.avro && t.Kind == avroschema.Union && len(members) == 1 {
		if i := branchNamed(t, members[0].Name, members[0].Name); i >= 0 {
			e.wrapped = true
			return i, members[0]
		}
	}
	name := object.Member(codec.TypeColumn)
	if name == nil || name.Kind != jsontree.String {
		return -1, nil
	}
	i := branchNamed(t, name.Text, name.Text)
	switch v := object.Member(valueMember); {
	case i < 0:
	case t.Choices()[i].Kind == avroschema.Record && t.Choices()[i].Field(codec.TypeColumn) == nil:
		at := slices.Index(members, name)
		return i, &jsontree.Value{Kind: jsontree.Object, Items: slices.Concat(members[:at], members[at+1:])}
	case v != nil && len(members) == 2 && (only(t) == nil || countObjects(t) == 0):
		return i, v
	}
	return -1, nil
}

// union encodes a value that does not name its branch. A number takes the first that holds it. Any other
// value must fit only one, except that a string takes what the branches before it leave.
func (e *jsonEncoder) union(dst []byte, t *avroschema.Type, v *jsontree.Value, depth int) ([]byte, error) {
	isNull := v.Kind == jsontree.Null
	e.unwrapped = e.unwrapped || !isNull
	var found *avroschema.Type
	for i, b := range t.Branches {
		if yields(t, b, v) || found != nil && b.Kind == avroschema.String {
			continue
		}
		if v.Kind != jsontree.Object && isNull != (b.Kind == avroschema.Null) && e.tries > 0 {
			e.tries-- // the attempt would only format an error
			continue
		}
		out, err := e.value(appendLong(dst, i), b, v, depth)
		switch {
		case b == only(t) && !isNull || e.tries < 0:
			return out, err
		case err != nil:
		case found != nil:
			return dst, ambiguous(found, b, nameAdvice(found))
		case isNull || v.Kind == jsontree.Number || b.Kind == avroschema.String:
			return out, nil
		default:
			found, dst = b, out // further attempts go behind it
		}
	}
	if found != nil {
		return dst, nil
	}
	text, _ := json.Marshal(v.Any())
	return dst, cannotHold(t, fit.Short(text))
}

func nameAdvice(b *avroschema.Type) string {
	if b.Kind == avroschema.Record {
		return fmt.Sprintf("name one by the member %s, as in %[1]q: %q", codec.TypeColumn, b.Name)
	}
	return fmt.Sprintf("name one in JSON, as in {%q: %q, %q: …}", codec.TypeColumn, branchName(b), valueMember)
}

// yields reports whether b leaves a value to a branch of t that holds it more plainly.
func yields(t, b *avroschema.Type, v *jsontree.Value) bool {
	switch v.Kind {
	case jsontree.Number:
		return only(t) == nil && (isTime(b) || rounds(b, v.Text)) && slices.ContainsFunc(t.Branches, func(b *avroschema.Type) bool { return !isTime(b) && holds(b, v.Text) })
	case jsontree.String:
		return b.Kind != avroschema.String && b.Kind != avroschema.Enum && !isTime(b) && choice(t, avroschema.String) != nil
	}
	return false
}
