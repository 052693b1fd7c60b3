package expr

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/expr-lang/expr/ast"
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

// canonical returns Program.Canonical, which is stored with state and so has digests in place of
// keys. It changes the tree.
func (c *checker) canonical(root ast.Node) string {
	for i := range c.keys {
		ast.Walk(&c.keys[i], digester{})
	}
	return root.String()
}

type digester struct{}

func (digester) Visit(n *ast.Node) {
	if s, ok := (*n).(*ast.StringNode); ok {
		s.Value = fmt.Sprintf("key %.8x", sha256.Sum256([]byte(s.Value)))
	}
}
