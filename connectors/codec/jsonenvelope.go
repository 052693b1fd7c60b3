package codec

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var rowsField = spec.Field{Name: "rows", Type: spec.String, Example: "Records",
	Doc: "the member whose list holds the rows, if each object is only an envelope; `data.items` is a member of a member, and `.` a record that is itself the list"}

// wholeRecord is the value of rows for a record that is a list of rows, or else one row.
const wholeRecord = "."

// EnvelopeColumn is the object in a schema that holds the other members of a row's envelope.
const EnvelopeColumn = "envelope"

// A source decodes all rows of an envelope into one batch, so these limits bound its memory.
const (
	maxEnvelopeRows  = 1_000_000
	maxRepeatedBytes = 64 << 20 // of the members that every row of an envelope gets a copy of
)

// envelopeDecoder reads objects that hold their rows in a list, as CloudTrail's {"Records": [...]}.
//
// The verb unnest cannot do this job, since only a source sets event time. Each element is decoded
// by itself, so one that does not fit is one error row. The members of the envelope that the
// schema names are added to the element's text; an error row then has them too.
type envelopeDecoder struct {
	*jsonDecoder
	path   []string // of the list; nil for wholeRecord
	shared []string // the members of the envelope that the schema names

	elements [][]byte
	outer    []byte // the current envelope with only those members; empty if there are none
	row      []byte
}

func newEnvelopeDecoder(d *jsonDecoder, rows spec.Value) (Decoder, error) {
	if rows.Text == wholeRecord {
		return &envelopeDecoder{jsonDecoder: d}, nil
	}
	e := &envelopeDecoder{jsonDecoder: d, path: strings.Split(rows.Text, ".")}
	if slices.Contains(e.path, "") {
		return nil, spec.Errorf(rows.Pos, "type-mismatch", "rows is %q; it must name a member, such as Records or data.items, or be \".\" for the whole record", rows.Text)
	}
	if undeclared.Of(d.Schema, EnvelopeColumn) >= 0 {
		err := spec.Errorf(rows.Pos, "undeclared-members", "%s cannot keep undeclared members, since the rows are among them", EnvelopeColumn)
		err.Hint = `remove its "*", and declare each member that you need`
		return nil, err
	}
	entries := d.Schema.Entries()
	if i := slices.IndexFunc(entries, func(e columnar.Entry) bool { return e.Name == EnvelopeColumn }); i >= 0 {
		for _, member := range entries[i].Entries {
			e.shared = append(e.shared, member.Name)
		}
	}
	return e, nil
}

// Line implements Framer. A line is not a row.
func (e *envelopeDecoder) Line([]byte) (row []byte) { return nil }

// Unpack implements Unpacker.
func (e *envelopeDecoder) Unpack(value []byte) (iter.Seq[[]byte], error) {
	e.elements, e.outer = e.elements[:0], e.outer[:0]
	end, err := e.findRows(value)
	if err == nil {
		err = onlySpace(value, end)
	}
	if err != nil {
		return nil, err
	}
	if len(e.elements)*len(e.outer) > maxRepeatedBytes {
		return nil, fmt.Errorf("%d rows would each repeat %d bytes of the envelope, more than %d MiB in all; declare fewer of its members",
			len(e.elements), len(e.outer), maxRepeatedBytes>>20)
	}
	return func(yield func([]byte) bool) {
		for _, element := range e.elements {
			if !yield(e.complete(element)) {
				return
			}
		}
	}, nil
}

// findRows collects the elements of a value, and returns the index after the value.
func (e *envelopeDecoder) findRows(value []byte) (end int, err error) {
	p := jsonscan.SkipSpace(value, 0)
	switch {
	case e.path != nil:
		return e.search(value, p, e.path, e.shared != nil)
	case p < len(value) && value[p] == '[':
		return e.collect(value, p)
	}
	e.elements = append(e.elements, value) // the framer of a file has taken its list apart already
	return len(value), nil
}

// search collects the elements of the list at path in the object at p, and returns the index after
// the object. If keep is set, it copies the object to outer, with null in place of the list.
func (e *envelopeDecoder) search(v []byte, p int, path []string, keep bool) (end int, err error) {
	if p == len(v) || v[p] != '{' {
		return 0, at(p, fmt.Errorf("expected an object with the member %s, found %s", path[0], quoted(v[p:])))
	}
	top := len(path) == len(e.path)
	found := false
	separator := ""
	e.keep(keep, "{")
	end, err = eachItem(v, p, '}', func(p int) (next int, err error) {
		name, value, err := e.memberName(v, p)
		if err != nil {
			return 0, err
		}
		keep := keep && (!top || slices.Contains(e.shared, string(name)))
		if keep {
			e.outer, separator = append(append(e.outer, separator...), v[p:value]...), ","
		}
		if found || string(name) != path[0] {
			if next, err = jsonscan.SkipValue(v, value); err != nil {
				return 0, at(value, err)
			}
			if keep {
				e.outer = append(e.outer, v[value:next]...)
			}
			return next, nil
		}
		found = true
		if len(path) > 1 {
			return e.search(v, value, path[1:], keep)
		}
		e.keep(keep, "null")
		return e.collect(v, value)
	})
	e.keep(keep, "}")
	if err == nil && !found {
		err = fmt.Errorf("the object has no member %s, which holds the rows", strings.Join(e.path, "."))
	}
	return end, err
}

func (e *envelopeDecoder) keep(keep bool, text string) {
	if keep {
		e.outer = append(e.outer, text...)
	}
}

// memberName reads the key at p with its colon. The name is valid until the next call.
func (e *envelopeDecoder) memberName(v []byte, p int) (name []byte, value int, err error) {
	if v[p] != '"' {
		return nil, 0, at(p, fmt.Errorf("expected a quoted key, found %s", quoted(v[p:])))
	}
	if e.scratch, p, err = jsonscan.Unescape(e.scratch[:0], v, p+1); err != nil {
		return nil, 0, at(p, err)
	}
	if p = jsonscan.SkipSpace(v, p); p == len(v) || v[p] != ':' {
		return nil, 0, at(p, errors.New("expected : after a key"))
	}
	if p = jsonscan.SkipSpace(v, p+1); p == len(v) {
		return nil, 0, at(p, jsonscan.ErrEnd)
	}
	return e.scratch, p, nil
}

// collect notes the elements of the list at p. A null has none.
func (e *envelopeDecoder) collect(v []byte, p int) (end int, err error) {
	if end := jsonscan.Literal(v, p, "null"); end > 0 {
		return end, nil
	}
	if v[p] != '[' {
		return 0, fmt.Errorf("field %s: %s is not a list", strings.Join(e.path, "."), shown(valueAt(v, p)))
	}
	return eachItem(v, p, ']', func(p int) (int, error) {
		next, err := jsonscan.SkipValue(v, p)
		if err != nil {
			return 0, at(p, err)
		}
		if len(e.elements) == maxEnvelopeRows {
			return 0, fmt.Errorf("the list has more than %d rows; write each by itself (jq -c '.%s[]' does it)", maxEnvelopeRows, strings.Join(e.path, "."))
		}
		e.elements = append(e.elements, v[p:next])
		return next, nil
	})
}

// complete adds the envelope to an element, as its first member so that it wins over a namesake.
func (e *envelopeDecoder) complete(element []byte) []byte {
	if len(e.outer) == 0 || element[0] != '{' {
		return element
	}
	e.row = append(append(e.row[:0], `{"`+EnvelopeColumn+`":`...), e.outer...)
	if element[jsonscan.SkipSpace(element, 1)] != '}' {
		e.row = append(e.row, ',')
	}
	e.row = append(e.row, element[1:]...)
	return e.row
}

// eachItem calls read at each member or element of the object or list that opens at p, and returns
// the index after it. read returns the index after its item.
func eachItem(v []byte, p int, closing byte, read func(p int) (int, error)) (end int, err error) {
	if p = jsonscan.SkipSpace(v, p+1); p < len(v) && v[p] == closing {
		return p + 1, nil
	}
	for p < len(v) {
		if p, err = read(p); err != nil {
			return 0, err
		}
		switch p = jsonscan.SkipSpace(v, p); {
		case p == len(v):
		case v[p] == closing:
			return p + 1, nil
		case v[p] == ',':
			p = jsonscan.SkipSpace(v, p+1)
		default:
			return 0, at(p, fmt.Errorf("expected , or %c after a value, found %s", closing, quoted(v[p:])))
		}
	}
	return 0, at(p, jsonscan.ErrEnd)
}

var _ Unpacker = (*envelopeDecoder)(nil)
