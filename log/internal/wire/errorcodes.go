package wire

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ResponseError is an error code that a response carries.
type ResponseError struct {
	Code int16
	// Count is the number of occurrences.
	Count int
	// About locates the first occurrence, as in "topic orders, partition 3".
	About string
	// Reason is the error message of the first occurrence, if any.
	Reason string
}

// ResponseErrors returns the error codes in a response of any key. It costs a few
// nanoseconds per array element and allocates only if there are errors.
func ResponseErrors(resp kmsg.Response) []ResponseError {
	v := reflect.ValueOf(resp).Elem()
	c := codesOf(v.Type())
	if c.clean(v) {
		return nil
	}
	return c.collect(v, nil, nil)
}

// codeFields locates the ErrorCode fields of a struct. It is computed once per type.
type codeFields struct {
	codes  []int // fields of the struct itself
	nested []nestedCodes
	about  []int // fields that identify the subject of an error
}

// nestedCodes is a struct or array field that contains error codes.
type nestedCodes struct {
	field  int
	fields *codeFields
	array  bool
}

var codeFieldsByType sync.Map // reflect.Type -> *codeFields

func codesOf(t reflect.Type) *codeFields {
	if c, ok := codeFieldsByType.Load(t); ok {
		return c.(*codeFields)
	}
	c := &codeFields{}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case (f.Name == "ErrorCode" || f.Name == "AcknowledgeErrorCode") && f.Type.Kind() == reflect.Int16:
			c.codes = append(c.codes, i)
		case subjects[f.Name] != "":
			c.about = append(c.about, i)
		case f.Type.Kind() == reflect.Struct:
			c.addNested(i, f.Type, false)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			c.addNested(i, f.Type.Elem(), true)
		}
	}
	codeFieldsByType.Store(t, c)
	return c
}

func (c *codeFields) addNested(field int, t reflect.Type, array bool) {
	if inner := codesOf(t); len(inner.codes)+len(inner.nested) > 0 {
		c.nested = append(c.nested, nestedCodes{field, inner, array})
	}
}

// subjects maps the fields that identify an error's subject to their labels in the log.
var subjects = map[string]string{
	"Topic": "topic", "TopicID": "topic id", "Partition": "partition",
	"Group": "group", "GroupID": "group", "TransactionalID": "transactional id", "Key": "key",
	"ResourceName": "resource", "User": "user", "MemberID": "member",
}

// clean reports whether all error codes in v are zero.
func (c *codeFields) clean(v reflect.Value) bool {
	for _, i := range c.codes {
		if v.Field(i).Int() != 0 {
			return false
		}
	}
	for _, in := range c.nested {
		f := v.Field(in.field)
		if !in.array {
			if !in.fields.clean(f) {
				return false
			}
			continue
		}
		for j := range f.Len() {
			if !in.fields.clean(f.Index(j)) {
				return false
			}
		}
	}
	return true
}

// replace changes all error codes of a struct.
func (c *codeFields) replace(v reflect.Value, by func(int16) int16) {
	for _, i := range c.codes {
		if f := v.Field(i); f.Int() != 0 {
			f.SetInt(int64(by(int16(f.Int()))))
		}
	}
	for _, in := range c.nested {
		f := v.Field(in.field)
		if !in.array {
			in.fields.replace(f, by)
			continue
		}
		for j := range f.Len() {
			in.fields.replace(f.Index(j), by)
		}
	}
}

// enclosing is the chain of structs around an error code.
type enclosing struct {
	v      reflect.Value
	fields *codeFields
	outer  *enclosing
}

func (c *codeFields) collect(v reflect.Value, outer *enclosing, found []ResponseError) []ResponseError {
	for _, i := range c.codes {
		if v.Field(i).Int() != 0 {
			found = c.add(found, i, v, outer)
		}
	}
	if len(c.nested) == 0 {
		return found
	}
	here := enclosing{v, c, outer}
	for _, in := range c.nested {
		f := v.Field(in.field)
		if !in.array {
			found = in.fields.collect(f, &here, found)
			continue
		}
		for j := range f.Len() {
			found = in.fields.collect(f.Index(j), &here, found)
		}
	}
	return found
}

func (c *codeFields) add(found []ResponseError, field int, v reflect.Value, outer *enclosing) []ResponseError {
	code := int16(v.Field(field).Int())
	for i := range found {
		if found[i].Code == code {
			found[i].Count++
			return found
		}
	}
	f := ResponseError{Code: code, Count: 1, About: (&enclosing{v, c, outer}).String()}
	f.Reason = text(v.FieldByName(strings.TrimSuffix(v.Type().Field(field).Name, "Code") + "Message"))
	return append(found, f)
}

// String names what an error is about, from the outermost struct inwards.
func (a *enclosing) String() string {
	var parts []string
	for ; a != nil; a = a.outer {
		var own []string
		for _, i := range a.fields.about {
			if t := text(a.v.Field(i)); t != "" {
				own = append(own, subjects[a.v.Type().Field(i).Name]+" "+t)
			}
		}
		parts = append(own, parts...)
	}
	return strings.Join(parts, ", ")
}

// SubjectOf describes the group or transactional id of a request, which may be nil.
func SubjectOf(req kmsg.Request) string {
	if req == nil {
		return ""
	}
	v := reflect.ValueOf(req).Elem()
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		if kind := v.Field(i).Kind(); kind != reflect.String && kind != reflect.Pointer || subjects[name] == "" {
			continue
		}
		if t := text(v.Field(i)); t != "" {
			return subjects[name] + " " + t
		}
	}
	return ""
}

// maxText bounds client-supplied text in a log line.
const maxText = 256

// Shorten truncates client-supplied text, which can fill a whole request, for logs and
// caches.
func Shorten(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.Clone(s[:maxText]) + "..."
}

// text formats a field for a log line. It returns "" for an unset field.
func text(v reflect.Value) string {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return ""
		}
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		return Shorten(v.String())
	case reflect.Int32, reflect.Int64, reflect.Int16, reflect.Int8:
		return strconv.FormatInt(v.Int(), 10)
	case reflect.Array:
		if v.IsZero() {
			return ""
		}
		return fmt.Sprintf("%x", v.Interface())
	}
	return ""
}
