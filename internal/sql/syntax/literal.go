package syntax

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const digits = `\d+(?:_\d+)*`

var decimalForm = regexp.MustCompile(`^(?:` + digits + `(?:\.(?:` + digits + `)?)?|\.` + digits + `)(?:e[+-]?\d+)?$`)

func (l *lexer) number() token {
	from := l.at
	hex := l.has("0x") || l.has("0X")
	l.take(func(r rune) bool {
		exponent := !hex && (l.peek(-1) == 'e' || l.peek(-1) == 'E')
		return inWord(r) || r == '.' || exponent && (r == '+' || r == '-')
	})
	text, ok := decimal(string(l.text[from:l.at]))
	if !ok {
		fail(Span{from, l.at}, "this is not a number", "a name that begins with a digit takes double quotes, and a duration is written INTERVAL '5 minutes'")
	}
	return token{kind: numberToken, text: text}
}

// decimal returns an unsigned number in base 10, without underscores and needless leading zeros.
func decimal(text string) (string, bool) {
	text = strings.ToLower(text)
	if !decimalForm.MatchString(text) {
		n, err := strconv.ParseUint(text, 0, 64)
		return strconv.FormatUint(n, 10), err == nil
	}
	text = strings.TrimLeft(strings.ReplaceAll(text, "_", ""), "0")
	if text == "" || !isDigit(rune(text[0])) {
		text = "0" + text
	}
	return text, true
}

// string reads text in single quotes. As in the standard, quotes on a later line continue it.
func (l *lexer) string(escapes bool) token {
	var text strings.Builder
	from := l.at
	for more := true; more; {
		text.WriteString(l.quoted(escapes))
		end := l.at
		l.skipSpace()
		more = l.has("'") && strings.ContainsAny(string(l.text[end:l.at]), "\r\n")
		if !more {
			l.at = end
		}
	}
	if !utf8.ValidString(text.String()) || strings.ContainsRune(text.String(), 0) {
		fail(Span{from, l.at}, "these escapes do not give UTF-8 text", `write a character as \u00e9`)
	}
	return token{kind: stringToken, text: text.String()}
}

// quoted reads from a quote to its partner.
func (l *lexer) quoted(escapes bool) string {
	open, quote := Span{l.at, l.at + 1}, l.peek(0)
	l.at++
	var text []byte
	for {
		r := l.peek(0)
		l.at++
		switch {
		case r == endOfText:
			fail(open, "this quote is not closed", "a quote within quotes is written twice, as in 'it''s'")
		case r == quote && !l.skip(string(quote)):
			return string(text)
		case r == '\\' && escapes:
			text = l.appendEscape(text)
		default:
			text = utf8.AppendRune(text, r)
		}
	}
}

// appendEscape reads what follows a backslash.
func (l *lexer) appendEscape(text []byte) []byte {
	if code, n := l.code(8, 3); n > 0 {
		return append(text, byte(code))
	}
	r := l.peek(0)
	if r == 'u' || r == 'U' {
		return utf8.AppendRune(text, l.unicodeEscape())
	}
	l.at++
	if i := strings.IndexRune("bfnrtv", r); i >= 0 {
		return append(text, "\b\f\n\r\t\v"[i])
	}
	if r == 'x' {
		if code, n := l.code(16, 2); n > 0 {
			return append(text, byte(code))
		}
	}
	return utf8.AppendRune(text, r)
}

func (l *lexer) unicodeEscape() rune {
	from, want := l.at-1, 4
	if l.has("U") {
		want = 8
	}
	l.at++
	r, n := l.code(16, want)
	if utf16.IsSurrogate(r) && l.skip(`\u`) {
		low, _ := l.code(16, 4)
		if pair := utf16.DecodeRune(r, low); pair != utf8.RuneError {
			r = pair
		}
	}
	if n != want || !utf8.ValidRune(r) {
		fail(Span{from, l.at}, "this escape is not a character", `write \uXXXX or \UXXXXXXXX`)
	}
	return r
}

// code reads up to most digits, and returns their value and number.
func (l *lexer) code(base, most int) (code rune, n int) {
	for ; n < most; n++ {
		digit, err := strconv.ParseUint(string(l.peek(0)), base, 8)
		if err != nil {
			break
		}
		code = code*rune(base) + rune(digit)
		l.at++
	}
	return code, n
}

// dollarString reads $tag$text$tag$.
func (l *lexer) dollarString() token {
	from := l.at
	l.at++
	if l.client && isDigit(l.peek(0)) {
		return l.parameter(from)
	}
	quote := "$" + l.take(inWord) + "$"
	if !l.skip("$") {
		refuse(Span{from, l.at}, "a parameter", parameterHint)
	}
	open := Span{from, l.at}
	text := l.take(func(rune) bool { return !l.has(quote) })
	if !l.skip(quote) {
		fail(open, "this quote is not closed", "repeat it at the end of the text")
	}
	return token{kind: stringToken, text: text}
}

// variable reads a ${NAME} outside quotes. No message has its value, which can be a secret.
func (l *lexer) variable() token {
	from, joined := l.at, inWord(l.peek(-1))
	l.take(func(r rune) bool { return r != '}' })
	if !l.skip("}") {
		fail(Span{from, from + 2}, "this variable is not closed", "write ${NAME}")
	}
	t := token{Span: Span{from, l.at}, text: string(l.text[from:l.at])}
	if l.expand == nil {
		fail(t.Span, "variables are substituted only in a pipeline file", "write the value")
	}
	raw := t.text
	l.substitute(&t)
	value := strings.ToLower(strings.TrimSpace(t.text))
	unsigned, negative := strings.CutPrefix(strings.TrimPrefix(value, "+"), "-")
	number, isNumber := decimal(unsigned)
	switch {
	case joined || inWord(l.peek(0)):
	case value == "true" || value == "false":
		return token{kind: boolToken, text: value, shown: raw}
	case isNumber && negative:
		return token{kind: numberToken, text: negated(number), shown: raw}
	case isNumber:
		return token{kind: numberToken, text: number, shown: raw}
	}
	panic(Errorf(t.Span, "environment", "outside quotes, %s can only be a number, true or false", raw).
		WithHint(`write '%s' for text, or "%[1]s" for a name`, raw))
}

// substitute expands the variables of a token whose escapes have been read.
func (l *lexer) substitute(t *token) {
	if l.expand == nil || !strings.Contains(t.text, "${") {
		return
	}
	value, err := l.expand(t.text)
	if e, ok := errors.AsType[*Error](err); ok {
		panic(&Error{Span: t.Span, Rule: e.Rule, Msg: e.Msg, Hint: e.Hint})
	} else if err != nil {
		panic(Errorf(t.Span, "environment", "%v", err))
	}
	l.expandedBytes += len(value)
	limit(t.Span, l.expandedBytes, maxBytes, "bytes in its variables")
	if value != t.text {
		t.text, t.shown = value, t.text
	}
}

func negated(number string) string {
	if unsigned, negative := strings.CutPrefix(number, "-"); negative || number == "0" {
		return unsigned
	}
	return "-" + number
}
