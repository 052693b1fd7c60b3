package expr

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser/lexer"
)

// A string in an expression may come from the environment, as the key of hmac does. A pipeline hides
// such values in its messages by searching for them, so an expression must show them whole or not at all.

const excerptRunes = 200

// excerpt shortens an expression for a message. It ends before a string that it would cut, and before
// what might be a key with escapes, which quoting would change once more.
func excerpt(text string) string {
	keyed := strings.Contains(text, "hmac")
	if !keyed && utf8.RuneCountInString(text) <= excerptRunes {
		return text
	}
	runes := []rune(text)
	end := min(len(runes), excerptRunes)
	toks, _ := tokens(text)
	for _, t := range toks {
		if t.Kind != lexer.String && t.Kind != lexer.Bytes || t.From >= end {
			continue
		}
		if t.To > end || keyed && strings.Contains(string(runes[t.From:t.To]), `\`) {
			end = t.From
		}
	}
	if end == len(runes) {
		return text
	}
	return string(runes[:end]) + "…"
}

// Redact returns the text of an expression for storing, as in the layout of state. If it calls hmac, each of
// its strings is replaced by a digest, since one is the key. Other expressions stay as they are.
func Redact(text string) string {
	if !strings.Contains(text, "hmac") {
		return text
	}
	digest := func(s string) string { return fmt.Sprintf(`"#%.8x"`, sha256.Sum256([]byte(s))) }
	toks, err := lexer.Lex(file.NewSource(text))
	if err != nil {
		return digest(text)
	}
	var out strings.Builder
	runes := []rune(text)
	done := 0
	keyed := false
	for i, t := range toks {
		keyed = keyed || t.Is(lexer.Identifier, "hmac") && toks[i+1].Is(lexer.Bracket, "(")
		if t.Kind == lexer.String || t.Kind == lexer.Bytes {
			out.WriteString(string(runes[done:t.From]) + digest(t.Value))
			done = t.To
		}
	}
	if !keyed {
		return text
	}
	return out.String() + string(runes[done:])
}
