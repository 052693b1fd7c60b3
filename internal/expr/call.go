package expr

import (
	"strings"
	"unicode/utf8"

	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser/lexer"
)

// Call is a parsed function call, such as `sum(price / 1e6) where ok` in an aggregate's compute.
type Call struct {
	Name   string
	From   int // the name's first rune
	To     int // the rune after the call and its condition
	Args   []Arg
	OpenAt int // the rune of the opening parenthesis
	// Object tells CompileAround that the call's column holds objects, in the form of Options.Objects. Such a
	// column is null only if its type says so.
	Object bool
	Where  Arg // the condition after `where`; Text is empty if there is none
	// Tried is set by Calls if the call stands inside try.
	Tried bool
	// NullIf names int64 columns for CompileAround. The call's result is null where one of them is positive.
	NullIf []string
}

// Arg is the text of one argument.
type Arg struct {
	Text string
	From int // rune offset of Text in the call; Error.Shift takes it
}

// ParseCall parses a text that is exactly one call: a name and arguments between parentheses, and
// optionally `where` and a condition. It does not look inside the arguments. The error is an *Error.
func ParseCall(text string) (*Call, error) {
	toks, err := tokens(text)
	if err != nil {
		err.within(text)
		return nil, err
	}
	end := len(toks) - 1 // the EOF token
	if end < 3 || toks[0].Kind != lexer.Identifier || !toks[1].Is(lexer.Bracket, "(") {
		return nil, notACall(text)
	}
	c := &Call{Name: toks[0].Value, From: toks[0].From, To: toks[end-1].To, OpenAt: toks[1].From}
	runes := []rune(text)
	depth, start := 1, toks[1].To
	add := func(to int) {
		raw := string(runes[start:to])
		trimmed := strings.TrimLeft(raw, " \t\r\n")
		lead := utf8.RuneCountInString(raw) - utf8.RuneCountInString(trimmed)
		c.Args = append(c.Args, Arg{Text: strings.TrimRight(trimmed, " \t\r\n"), From: start + lead})
	}
	for i := 2; i < end; i++ {
		t := toks[i]
		switch {
		case t.Kind == lexer.Bracket && strings.Contains("([{", t.Value):
			depth++
		case t.Kind == lexer.Bracket:
			depth--
			if depth > 0 {
				continue
			}
			if i != end-1 && toks[i+1].Is(lexer.Identifier, "where") {
				if i+2 == end {
					return nil, &Error{From: toks[i+1].From, To: toks[i+1].To, Rule: "syntax", Msg: "a condition is missing after where"}
				}
				c.Where = Arg{Text: strings.TrimRight(string(runes[toks[i+2].From:]), " \t\r\n"), From: toks[i+2].From}
			} else if i != end-1 {
				return nil, &Error{From: toks[i+1].From, To: toks[end-1].To, Rule: "not-a-call",
					Msg:  "nothing may follow the closing parenthesis of " + c.Name + "(...)",
					Hint: "compute with the result in a set operator after this one"}
			}
			if i > 2 {
				add(t.From)
			}
			return c, checkArgs(c)
		case depth == 1 && t.Is(lexer.Operator, ","):
			add(t.From)
			start = t.To
		}
	}
	return nil, &Error{From: c.OpenAt, To: c.OpenAt + 1, Rule: "syntax", Msg: "this parenthesis is not closed"}
}

func notACall(text string) *Error {
	return &Error{To: utf8.RuneCountInString(text), Rule: "not-a-call",
		Msg: "an aggregate call such as sum(price) or count() is expected here"}
}

func checkArgs(c *Call) error {
	for _, a := range c.Args {
		if a.Text == "" {
			return &Error{From: a.From, To: a.From + 1, Rule: "syntax", Msg: "an argument of " + c.Name + " is missing here"}
		}
	}
	return nil
}

// tokens lexes an expression. It rejects excessive length, invalid UTF-8, comments and
// nesting beyond MaxDepth. The last token is EOF.
func tokens(text string) ([]lexer.Token, *Error) {
	if len(text) > MaxSourceBytes+maxListedBytes {
		return nil, tooLong()
	}
	if !utf8.ValidString(text) {
		return nil, &Error{To: 1, Rule: "syntax", Msg: "the expression is not valid UTF-8"}
	}
	if strings.TrimSpace(text) == "" {
		return nil, &Error{To: 1, Rule: "syntax", Msg: "the expression is empty"}
	}
	toks, err := lexer.Lex(file.NewSource(text))
	if len(text) > MaxSourceBytes && len(text)-listedBytes(text, toks) > MaxSourceBytes {
		return nil, tooLong()
	}
	if err != nil {
		return nil, syntaxError(err)
	}
	if err := checkComments(text, toks); err != nil {
		return nil, err
	}
	return toks, checkBrackets(toks)
}

// maxListedBytes is the room for lists of literals beyond MaxSourceBytes: MaxNodes of them fit if each is a UUID.
const maxListedBytes = 512 << 10

// listedBytes returns the length of the numbers and strings with which the lists after `in` begin. They cost little to compile.
func listedBytes(text string, toks []lexer.Token) (n int) {
	runes := []rune(text)
	listing := false
	for i, t := range toks {
		if listing && (t.Kind == lexer.Number || t.Kind == lexer.String || t.Is(lexer.Operator, ",", "-")) {
			n += len(string(runes[toks[i-1].To:t.To]))
			continue
		}
		listing = i > 0 && t.Is(lexer.Bracket, "[") && toks[i-1].Is(lexer.Operator, "in")
	}
	return n
}

func tooLong() *Error {
	return &Error{To: 1, Rule: "too-large", Msg: "the expression is longer than 16 KiB"}
}
