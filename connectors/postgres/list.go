package postgres

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var errNotList = errors.New("not an array of one dimension that starts at 1; declare the column as string")

// appendArray appends an array such as {1,NULL,"a \"b\""} as a list.
func (p *parser) appendArray(b *columnar.Buffer, f *field, text []byte) error {
	elems := b.Elems[0]
	had := elems.Len()
	if err := p.appendElements(elems, f, text); err != nil {
		elems.Truncate(had)
		return fmt.Errorf("%.60q: %w", text, err)
	}
	b.AppendList()
	return nil
}

func (p *parser) appendElements(elems *columnar.Buffer, f *field, text []byte) (err error) {
	if len(text) < 2 || text[0] != '{' || text[1] == '{' || text[len(text)-1] != '}' {
		return errNotList
	}
	for rest, more := text[1:len(text)-1], len(text) > 2; more; {
		var element []byte
		quoted := len(rest) > 0 && rest[0] == '"'
		if quoted {
			if element, rest = p.unquote(rest); rest == nil {
				return errNotList
			}
			rest, more = bytes.CutPrefix(rest, []byte(","))
		} else {
			element, rest, more = bytes.Cut(rest, []byte(","))
		}
		if !quoted && string(element) == "NULL" {
			err = appendNull(elems)
		} else if err = p.appendScalar(elems, f, element); err != nil {
			err = fmt.Errorf("%.60q is %w", element, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unquote returns the quoted element that begins text, and what follows it, or nil if it has no end.
func (p *parser) unquote(text []byte) (element, rest []byte) {
	p.element = p.element[:0]
	for i := 1; i < len(text); i++ {
		if text[i] == '"' {
			return p.element, text[i+1:]
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		p.element = append(p.element, text[i])
	}
	return nil, nil
}

// appendJSONList appends a JSON array by the rules of the format json.
func (p *parser) appendJSONList(b *columnar.Buffer, text []byte) (err error) {
	if p.lists[b] == nil {
		format, _ := codec.Lookup("json")
		schema, _ := columnar.NewSchema(columnar.Column{Name: "list", Type: b.Type}) // one column has no duplicate
		if p.lists[b], err = format.NewDecoder(schema, nil, spec.Config{Values: map[string]spec.Value{"zone": p.zone}}); err != nil {
			return err
		}
	}
	p.scratch = append(append(append(p.scratch[:0], `{"list":`...), text...), '}')
	if err := p.lists[b].Decode(p.scratch); err != nil {
		return err
	}
	b.AppendFrom(p.lists[b].Flush().Cols[0], 0)
	return nil
}
