package question

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// item is a parameter's value, or one element of its list.
type item struct {
	param, whole string // whole is "" for text that the user has not written
	at           int    // the rune of whole at which text begins
	name, text   string
	descending   bool // in order
}

// These match the name before an expression, and before a type.
var (
	computedName = regexp.MustCompile(`^(?:"([^"]+)"|([\pL_][\pL\d_. -]*?))\s*:\s*`)
	typedName    = regexp.MustCompile(`^(?:"([^"]+)"|([^:]+?))\s*:\s*`)
)

var (
	direction = regexp.MustCompile(`(?i)\s+(asc|desc)$`)
	plainName = regexp.MustCompile(`^[A-Za-z_][\w.]*$`)
)

func single(param, text string) item { return item{param: param, whole: text, text: text} }

// split cuts values at the commas outside brackets and quotes. The name of a column of schema, which can be
// nil, needs no quotes whatever it contains.
func split(param string, values []string, schema *columnar.Schema) (items []item) {
	for _, whole := range values {
		for rest := whole; ; {
			if rest = strings.TrimLeft(rest, ", \t\r\n"); rest == "" {
				break
			}
			end := itemEnd(rest, schema)
			items = append(items, item{param: param, whole: whole, at: utf8.RuneCountInString(whole[:len(whole)-len(rest)]), text: strings.TrimSpace(rest[:end])})
			rest = rest[end:]
		}
	}
	return items
}

func itemEnd(text string, schema *columnar.Schema) int {
	first, _, _ := strings.Cut(text, ",")
	for _, name := range []string{text, first} {
		if schema != nil && schema.Index(strings.TrimSpace(name)) >= 0 {
			return len(name)
		}
	}
	depth, quote := 0, byte(0)
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			if c == '\\' && quote != '`' {
				i++
			}
		case c == '"' || c == '\'' || c == '`':
			quote = c
		case c == '(' || c == '[' || c == '{':
			depth++
		case c == ')' || c == ']' || c == '}':
			depth--
		case c == ',' && depth <= 0:
			return i
		}
	}
	return len(text)
}

// cutName moves a leading name from the text to name, and reports whether there is one.
func (it *item) cutName(form *regexp.Regexp) bool {
	m := form.FindStringSubmatch(it.text)
	if m != nil {
		it.name = m[1] + m[2]
		it.text = it.text[len(m[0]):]
		it.at += utf8.RuneCountInString(m[0])
	}
	return m != nil
}

// named splits values into columns and expressions. An expression without a name is named by its text.
func named(param string, values []string, schema *columnar.Schema) []item {
	items := split(param, values, schema)
	for i := range items {
		it := &items[i]
		if inner, err := strconv.Unquote(it.text); err == nil && schema.Index(inner) >= 0 { // as SQL quotes a name
			it.text = inner
		}
		if schema.Index(it.text) >= 0 || !it.cutName(computedName) {
			it.name = it.text
		}
		it.text = expression(schema, it.text)
	}
	return items
}

// expression returns the expression that reads the column of that name. Other text is returned as it is.
func expression(schema *columnar.Schema, text string) string {
	if schema.Index(text) < 0 {
		return text
	}
	if plainName.MatchString(text) { // the compiler knows which names are keywords
		if p, err := expr.Compile(text, schema, expr.Options{}); err == nil && slices.Equal(p.Columns(), []string{text}) {
			return text
		}
	}
	return "$env[" + strconv.Quote(text) + "]"
}

func (it item) errorf(format string, args ...any) *Error {
	return it.refuse(fmt.Errorf(format, args...), 0)
}

// refuse returns an error at a rune of the item's text.
func (it item) refuse(err error, offset int) *Error {
	e := Refused(it.param, err)
	if it.whole != "" {
		e.Text, e.At = it.whole, it.at+offset
	}
	return e
}
