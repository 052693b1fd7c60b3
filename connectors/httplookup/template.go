package httplookup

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

	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxURLBytes is what common servers accept.
const maxURLBytes = 8 << 10

var (
	placeholder = regexp.MustCompile(`\{[^{}]*\}`)
	// origin ends with the character that closes the host.
	origin = regexp.MustCompile(`^https?://[^/?]*[/?]`)
	// literal is text that net/url sends as it is. With any other it would encode the path anew, and turn a
	// value's %2F into a slash.
	literal = regexp.MustCompile(`^([-A-Za-z0-9._~!$&'()*+,;=:@/?\[\]]|%[0-9A-Fa-f]{2})*$`)
)

// template is a URL with values from the row. A value stays within its segment of the path, or its
// parameter of the query.
type template struct {
	literals  []string // around the values
	encrypted bool
}

// parseTemplate quotes no literal in its errors.
func parseTemplate(v spec.Value) (*template, error) {
	t := &template{literals: placeholder.Split(v.Text, -1), encrypted: strings.HasPrefix(v.Text, "https:")}
	return t, t.check(v.Pos)
}

// place is a netconf.Place that includes a template's expressions, which are compiled once.
func place(address string) string {
	return netconf.Server(address) + strings.Join(placeholder.FindAllString(address, -1), "")
}

// compileValues returns the expressions of a template's values, as text.
func compileValues(v spec.Value, input *columnar.Schema) (args []lookup.Arg, _ error) {
	for _, at := range placeholder.FindAllStringIndex(v.Text, -1) {
		inner, from := v, utf8.RuneCountInString(v.Text[:at[0]+1])
		inner.Text, inner.Locate = v.Text[at[0]+1:at[1]-1], func(offset int) spec.Pos { return v.At(from + offset) }
		arg, err := compileText(inner, input)
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
	return args, nil
}

func (t *template) check(at spec.Pos) error {
	fault := func(problem, hint string) error { return &spec.Error{Pos: at, Rule: "url", Msg: problem, Hint: hint} }
	first := t.literals[0]
	if len(t.literals) > 1 && !origin.MatchString(first) {
		return fault("the scheme, host and port of url cannot come from a row", "put expressions after the first / or ? that follows the host")
	}
	if u, err := url.Parse(first); err != nil || u.Hostname() == "" || !origin.MatchString(first+"/") {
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

func compileText(v spec.Value, input *columnar.Schema) (arg lookup.Arg, err error) {
	arg.Required = true
	if arg.Program, err = lookup.Compile(v, v.Text, input); err != nil {
		return arg, err
	}
	switch t := arg.Type(); {
	case t.Nested(), t.Kind == columnar.Bytes:
		e := spec.Errorf(v.At(0), "type-mismatch", "a value in url cannot be %s", t.Values())
		e.Hint = "make it a string first, or send it in body"
		return arg, e
	case t.Kind != columnar.String:
		arg.Program, err = lookup.Compile(v, "string("+v.Text+")", input)
	}
	return arg, err
}

// values copies a row's values. args begins with their columns.
func (t *template) values(args []arrow.Array, row int) []string {
	values := make([]string, len(t.literals)-1)
	for i := range values {
		values[i] = strings.Clone(args[i].(*array.String).Value(row))
	}
	return values
}

// fill returns the URL with a row's values.
func (t *template) fill(values []string) (string, error) {
	text := t.literals[0]
	for i, after := range t.literals[1:] {
		value := values[i]
		if value == "" && !strings.Contains(text, "?") {
			return "", errors.New("a value in the path of url is empty, which would name another resource")
		}
		if text += strings.ReplaceAll(url.QueryEscape(value), "+", "%20") + after; len(text) > maxURLBytes {
			return "", fmt.Errorf("the url has more than %d bytes; send long values in body", maxURLBytes)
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
	return strings.Contains(path+"/", "/./") || strings.Contains(path+"/", "/../")
}
