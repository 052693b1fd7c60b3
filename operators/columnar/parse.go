package columnar

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ParseSchema reads what Schema.String writes, with or without the outer brackets:
// "ad: string, user: {id: int64, city: string|null}".
func ParseSchema(text string) (*Schema, error) {
	p := schemaParser{rest: strings.TrimSpace(text)}
	if inner, ok := strings.CutPrefix(p.rest, "{"); ok {
		p.rest = strings.TrimSuffix(inner, "}")
	}
	columns, err := p.members(nil)
	if err == nil && p.rest != "" {
		err = fmt.Errorf("unexpected %q", p.rest)
	}
	if err != nil {
		return nil, fmt.Errorf("schema %q: %w", text, err)
	}
	return NewSchema(columns...)
}

// quotedStar is the name that declares an Undeclared column. Without the quotes, * is a name like any other.
const quotedStar = `"*"`

// maxNesting bounds the parser's recursion. A pipeline file has at most 64 levels.
const maxNesting = 256

var errNesting = fmt.Errorf("%w: it is nested more than %d levels deep", ErrType, maxNesting)

type schemaParser struct {
	rest  string
	depth int
}

// members reads the columns of the object that path leads to.
func (p *schemaParser) members(path []string) ([]Column, error) {
	if p.depth+len(path) > maxNesting {
		return nil, errNesting
	}
	var columns []Column
	for {
		name, rest, found := strings.Cut(p.rest, ":")
		if name = strings.TrimSpace(name); !found || name == "" {
			return nil, fmt.Errorf("expected name: type, got %q", p.rest)
		}
		declares := name == quotedStar
		if declares {
			name = "*"
		}
		p.rest = strings.TrimSpace(rest)
		inner := append(slices.Clone(path), name)
		if p.takeObject() {
			members, err := p.members(inner)
			if err == nil && !p.take('}') {
				err = fmt.Errorf("object %s is not closed", name)
			}
			if err != nil {
				return nil, err
			}
			columns = append(columns, members...)
		} else {
			t, err := p.typ()
			if err != nil {
				return nil, err
			}
			t.Undeclared = declares && t.Kind == JSON
			columns = append(columns, Member(t, inner...))
		}
		if !p.take(',') {
			return columns, nil
		}
	}
}

func (p *schemaParser) typ() (Type, error) {
	if p.take('[') {
		elem, err := p.element()
		if err == nil && !p.take(']') {
			err = errors.New("a list is not closed")
		}
		if err != nil {
			return Type{}, err
		}
		return ListOf(elem), nil
	}
	if rest, ok := strings.CutPrefix(p.rest, mapOpening); ok {
		p.rest = strings.TrimSpace(rest)
		values, err := p.element()
		if err == nil && !p.take('}') {
			err = errors.New("a map is not closed")
		}
		if err != nil {
			return Type{}, err
		}
		return MapOf(values), nil
	}
	end := strings.IndexAny(p.rest, ",]}")
	if end < 0 {
		end = len(p.rest)
	}
	text := p.rest[:end]
	p.rest = p.rest[end:]
	return ParseType(text)
}

// element reads the columns of a list's elements.
func (p *schemaParser) element() (*Schema, error) {
	if p.depth++; p.depth > maxNesting {
		return nil, errNesting
	}
	defer func() { p.depth-- }()
	if !p.takeObject() {
		t, err := p.typ()
		if err != nil {
			return nil, err
		}
		return NewSchema(Column{Type: t})
	}
	columns, err := p.members(nil)
	if err == nil && !p.take('}') {
		err = errors.New("an object in a list is not closed")
	}
	if err != nil {
		return nil, err
	}
	return NewSchema(columns...)
}

// takeObject consumes the opening of an object, but not that of a map.
func (p *schemaParser) takeObject() bool {
	if rest, ok := strings.CutPrefix(p.rest, mapOpening); ok {
		if end := strings.IndexAny(rest, ",[{}"); end < 0 || rest[end] != ',' { // no member follows "*"
			return false
		}
	}
	return p.take('{')
}

// take consumes mark and any following space, and reports whether it was present.
func (p *schemaParser) take(mark byte) bool {
	if p.rest == "" || p.rest[0] != mark {
		return false
	}
	p.rest = strings.TrimSpace(p.rest[1:])
	return true
}
