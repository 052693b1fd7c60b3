// Package urltemplate fills the braces of a URL with values from a row. A value stays within its segment of the path, or
// its parameter of the query. The URL is secret, so no error quotes it.
package urltemplate

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// MaxBytes is the length of a URL that common servers accept.
const MaxBytes = 8 << 10

var (
	placeholder = regexp.MustCompile(`\{[^{}]*\}`)
	// origin ends with the character that closes the host.
	origin = regexp.MustCompile(`^https?://[^/?]*[/?]`)
	// literal is text that net/url sends as it is. With any other it would encode the path anew, and turn a
	// value's %2F into a slash.
	literal = regexp.MustCompile(`^([-A-Za-z0-9._~!$&'()*+,;=:@/?\[\]]|%[0-9A-Fa-f]{2})*$`)
	// parent matches the segment .., also between the escaped slashes that some proxies decode.
	parent = regexp.MustCompile(`(/|%2F|%5C)\.\.(/|%2F|%5C|$)`)
)

// Template is a URL with any number of expressions in braces.
type Template struct {
	Server   *url.URL // the URL up to its first brace
	literals []string // around the values
}

// Parse checks the text around the braces.
func Parse(v spec.Value) (*Template, error) {
	t := &Template{literals: placeholder.Split(v.Text, -1)}
	return t, t.check(v.Pos)
}

// Place is a netconf.Place that includes a template's expressions, which are compiled once.
func Place(address string) string {
	return netconf.Server(address) + strings.Join(placeholder.FindAllString(address, -1), "")
}

// Compile returns the expressions of a template's values, each of which yields a string.
func Compile(v spec.Value, input *columnar.Schema) (programs []*expr.Program, _ error) {
	for _, at := range placeholder.FindAllStringIndex(v.Text, -1) {
		inner, from := v, utf8.RuneCountInString(v.Text[:at[0]+1])
		inner.Text, inner.Locate = v.Text[at[0]+1:at[1]-1], func(offset int) spec.Pos { return v.At(from + offset) }
		p, err := compileText(inner, input)
		if err != nil {
			return nil, err
		}
		programs = append(programs, p)
	}
	return programs, nil
}

func (t *Template) check(at spec.Pos) (err error) {
	fault := func(problem, hint string) error { return &spec.Error{Pos: at, Rule: "url", Msg: problem, Hint: hint} }
	first := t.literals[0]
	if len(t.literals) > 1 && !origin.MatchString(first) {
		return fault("the scheme, host and port of url cannot come from a row", "put expressions after the first / or ? that follows the host")
	}
	if t.Server, err = url.Parse(first); err != nil || t.Server.Hostname() == "" || !origin.MatchString(first+"/") {
		return fault("url must begin with http:// or https:// and a host", "")
	}
	if slices.ContainsFunc(t.literals, func(text string) bool { return !literal.MatchString(text) }) {
		return fault("url has a brace without its partner, or a character that must be escaped", "write %20 for a space, %23 for #, %25 for % and %7B for {")
	}
	if hasDotSegment(strings.Join(t.literals, "x")) {
		return fault("the path of url has a segment . or ..", "write the path that it stands for")
	}
	return nil
}

func compileText(v spec.Value, input *columnar.Schema) (*expr.Program, error) {
	p, err := lookup.Compile(v, v.Text, input)
	if err != nil {
		return nil, err
	}
	switch t := p.Type(); {
	case t.Nested(), t.Kind == columnar.Bytes:
		e := spec.Errorf(v.At(0), "type-mismatch", "a value in url cannot be %s", t.Values())
		e.Hint = "make it a string first, or send it in body"
		return nil, e
	case t.Kind != columnar.String:
		return lookup.Compile(v, "string("+v.Text+")", input)
	}
	return p, nil
}

// Len returns the number of a template's values.
func (t *Template) Len() int { return len(t.literals) - 1 }

// Values copies a row's values from the results of the expressions.
func Values(columns []arrow.Array, row int) []string {
	values := make([]string, len(columns))
	for i := range values {
		values[i] = strings.Clone(columns[i].(*array.String).Value(row))
	}
	return values
}

// Fill returns the URL with a row's values.
func (t *Template) Fill(values []string) (string, error) {
	text := t.literals[0]
	for i, after := range t.literals[1:] {
		value := values[i]
		if value == "" && !strings.Contains(text, "?") {
			return "", errors.New("a value in the path of url is empty, which would name another resource")
		}
		if text += strings.ReplaceAll(url.QueryEscape(value), "+", "%20") + after; len(text) > MaxBytes {
			return "", fmt.Errorf("the url has more than %d bytes; send long values in body", MaxBytes)
		}
	}
	if hasDotSegment(text) {
		return "", errors.New("a value in the path of url is . or .., which would name another resource")
	}
	return text, nil
}

// hasDotSegment reports whether a server would shorten a URL's path. Escaping the dots does not prevent that.
func hasDotSegment(address string) bool {
	path, _, _ := strings.Cut(address, "?")
	return strings.Contains(path+"/", "/./") || parent.MatchString(path)
}
