package syntax

import (
	"strings"
	"unicode"
)

// Escaper returns a function that says how to put text into a query at a rune offset. That function returns nil outside quotes
// and comments, and otherwise the function that escapes the text. The offsets of its calls must ascend.
func Escaper(query string) func(offset int) func(text string) string {
	l := lexer{text: []rune(query)}
	tokens, _ := l.all() // Parse reports the error
	return func(offset int) func(string) string {
		for len(tokens) > 0 && tokens[0].To <= offset {
			tokens = tokens[1:]
		}
		if len(tokens) == 0 || offset < tokens[0].From { // a comment
			return strings.NewReplacer("\n", " ", "\r", " ", "*", " ", "/", " ").Replace
		}
		if kind := tokens[0].kind; kind != stringToken && kind != quotedToken {
			return nil
		}
		switch first := unicode.ToLower(l.text[tokens[0].From]); first {
		case '$': // it has no escapes
			return func(text string) string { return text }
		case 'e':
			return strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace
		case 'n':
			return strings.NewReplacer(`'`, `''`).Replace
		default:
			return strings.NewReplacer(string(first), string(first)+string(first)).Replace
		}
	}
}
