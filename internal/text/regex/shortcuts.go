package regex

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// shortcuts is what all matches of a pattern have in common. It lets the automaton skip most of a text.
type shortcuts struct {
	atBegin bool   // a match begins where the text does
	prefix  string // a match begins with this

	literal       string   // a match contains this; empty unless it is longer than prefix
	beforeLiteral *byteSet // what a match can have before it
	beforeEnd     *byteSet // what a match can contain; nil unless it ends where the text does
}

func newShortcuts(tree *syntax.Regexp, prog *syntax.Prog) (c shortcuts) {
	if c.atBegin = prog.StartCond()&syntax.EmptyBeginText != 0; c.atBegin {
		return c
	}
	c.prefix, _ = prog.Prefix()
	if literal, before := requiredLiteral(tree); len(literal) > len(c.prefix) {
		c.literal, c.beforeLiteral = literal, bytesOf(before...)
	}
	if endsAtEnd(tree) {
		c.beforeEnd = bytesOf(tree)
	}
	return c
}

// earliest returns a position before which no match begins, or -1 if there is no match. The byte
// before it is ASCII.
func (c *shortcuts) earliest(s string) (at int) {
	if c.beforeEnd != nil {
		at = c.beforeEnd.suffix(s)
	}
	if c.literal == "" {
		return at
	}
	n := strings.Index(s[at:], c.literal)
	if n < 0 {
		return -1
	}
	return at + c.beforeLiteral.suffix(s[at:at+n])
}

// requiredLiteral returns a long text that every match contains, or "", and the parts of re before it.
func requiredLiteral(re *syntax.Regexp) (longest string, before []*syntax.Regexp) {
	switch re.Op {
	case syntax.OpLiteral:
		// U+FFFD also matches any invalid byte.
		if text := string(re.Rune); re.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(text, utf8.RuneError) {
			return text, nil
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for i, sub := range re.Sub {
			if text, within := requiredLiteral(sub); len(text) > len(longest) {
				longest, before = text, slices.Concat(re.Sub[:i], within)
			}
		}
	}
	return longest, before
}

// endsAtEnd reports whether every match is known to end where the text does.
func endsAtEnd(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpConcat, syntax.OpCapture:
		return len(re.Sub) > 0 && endsAtEnd(re.Sub[len(re.Sub)-1])
	case syntax.OpAlternate:
		return !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !endsAtEnd(sub) })
	}
	return re.Op == syntax.OpEndText
}

type byteSet [256]bool

// bytesOf returns the ASCII characters that the expressions can consume, and all other bytes.
func bytesOf(exprs ...*syntax.Regexp) *byteSet {
	var set byteSet
	for b := utf8.RuneSelf; b < len(set); b++ {
		set[b] = true
	}
	for _, re := range exprs {
		set.add(re)
	}
	return &set
}

func (set *byteSet) add(re *syntax.Regexp) {
	switch re.Op {
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		set.addRange(0, unicode.MaxRune)
	case syntax.OpCharClass:
		for i := 0; i < len(re.Rune); i += 2 {
			set.addRange(re.Rune[i], re.Rune[i+1])
		}
	case syntax.OpLiteral:
		for _, first := range re.Rune {
			set.addRange(first, first)
			for r := unicode.SimpleFold(first); r != first && re.Flags&syntax.FoldCase != 0; r = unicode.SimpleFold(r) {
				set.addRange(r, r)
			}
		}
	}
	for _, sub := range re.Sub {
		set.add(sub)
	}
}

func (set *byteSet) addRange(first, last rune) {
	for r := first; r <= last && r < utf8.RuneSelf; r++ {
		set[r] = true
	}
}

// suffix returns where the longest suffix of s begins that consists of the set's bytes.
func (set *byteSet) suffix(s string) int {
	at := len(s)
	for at > 0 && set[s[at-1]] {
		at--
	}
	return at
}
