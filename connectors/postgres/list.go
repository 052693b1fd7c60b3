package postgres

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/operators/columnar"
)

var errNotList = errors.New("not an array of one dimension that starts at 1; declare the column as string")

// appendArray appends an array such as {1,NULL,"a \"b\""} as a list.
func (f *fieldParser) appendArray(p *capture.Parser, b *columnar.Buffer, text []byte) error {
	elems := b.Elems[0]
	had := elems.Len()
	if err := f.appendElements(p, elems, text); err != nil {
		elems.Truncate(had)
		return fmt.Errorf("%.60q: %w", text, err)
	}
	b.AppendList()
	return nil
}

func (f *fieldParser) appendElements(p *capture.Parser, elems *columnar.Buffer, text []byte) (err error) {
	if len(text) < 2 || text[0] != '{' || text[1] == '{' || text[len(text)-1] != '}' {
		return errNotList
	}
	for rest, more := text[1:len(text)-1], len(text) > 2; more; {
		var element []byte
		quoted := len(rest) > 0 && rest[0] == '"'
		if quoted {
			if element, rest = f.unquote(rest); rest == nil {
				return errNotList
			}
			rest, more = bytes.CutPrefix(rest, []byte(","))
		} else {
			element, rest, more = bytes.Cut(rest, []byte(","))
		}
		if !quoted && string(element) == "NULL" {
			err = capture.AppendNull(elems)
		} else {
			err = capture.Quote(element, f.appendScalar(p, elems, element))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasOnlyLabels reports whether a value of an enum, or each element of an array, is one of the field's labels.
func (f *field) hasOnlyLabels(text []byte) bool {
	if !f.Array {
		return slices.Contains(f.Labels, string(text))
	}
	var parser fieldParser
	_, rest, _ := bytes.Cut(text, []byte("{")) // the bounds can come first
	for rest = bytes.TrimLeft(rest, "{},"); len(rest) > 0; rest = bytes.TrimLeft(rest, "{},") {
		var element []byte
		if end := bytes.IndexAny(rest, ",}"); rest[0] == '"' || end < 0 {
			element, rest = parser.unquote(rest)
		} else {
			element, rest = rest[:end], rest[end:]
			if string(element) == "NULL" {
				continue
			}
		}
		// In an array of a domain over an array, each element is an array again.
		if !slices.Contains(f.Labels, string(element)) && (!bytes.Contains(element, []byte("{")) || !f.hasOnlyLabels(element)) {
			return false
		}
	}
	return true
}

// unquote returns the quoted element that begins text, and what follows it, or nil if it has no end.
func (f *fieldParser) unquote(text []byte) (element, rest []byte) {
	f.element = f.element[:0]
	for i := 1; i < len(text); i++ {
		if text[i] == '"' {
			return f.element, text[i+1:]
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		f.element = append(f.element, text[i])
	}
	return nil, nil
}
