// Package regex runs regular expressions over many short texts, with the results of package regexp
// and without allocating.
//
// It answers two questions: whether a text matches, and where one group is in the first match.
// Package regexp parses the expression, and takes the texts for which a Cache has no room.
//
//	p := regex.New(regexp.MustCompile(`from (\S+)`), 1) // shared
//	m := new(regex.Cache).NewMatcher(p)                 // one for each goroutine
//	user, ok := m.Find(line)
package regex

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxInstructions is the size of the largest program that gets an automaton. A few states of a
// larger one would fill a Cache.
const maxInstructions = 1 << 13

// Pattern is a regular expression and one of its groups. It is immutable.
type Pattern struct {
	re    *regexp.Regexp
	group int

	prog       *syntax.Prog // nil if regexp does all the work
	alphabet   alphabet
	assertions syntax.EmptyOp // all that occur

	// What every match has in common.
	prefix         string
	literal        string // somewhere in it; empty unless it is longer than prefix
	atBegin, atEnd bool   // of the text
}

// New prepares an expression from regexp.Compile. Find will return the given group, which must
// exist; 0 is the whole match.
func New(re *regexp.Regexp, group int) *Pattern {
	p := &Pattern{re: re, group: group}
	tree, err := syntax.Parse(re.String(), syntax.Perl)
	if err != nil {
		return p
	}
	tree = tree.Simplify()
	prog, err := syntax.Compile(tree)
	if err != nil || len(prog.Inst) > maxInstructions {
		return p
	}
	p.prog, p.alphabet = prog, newAlphabet(prog)
	for _, inst := range prog.Inst {
		if inst.Op == syntax.InstEmptyWidth {
			p.assertions |= syntax.EmptyOp(inst.Arg)
		}
	}
	p.prefix, _ = prog.Prefix()
	if literal := requiredLiteral(tree); len(literal) > len(p.prefix) {
		p.literal = literal
	}
	p.atBegin, p.atEnd = prog.StartCond()&syntax.EmptyBeginText != 0, endsAtEnd(tree)
	return p
}

// requiredLiteral returns a long text that every match contains, or "".
func requiredLiteral(re *syntax.Regexp) (longest string) {
	switch re.Op {
	case syntax.OpLiteral:
		// U+FFFD also matches any invalid byte.
		if text := string(re.Rune); re.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(text, utf8.RuneError) {
			return text
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range re.Sub {
			if text := requiredLiteral(sub); len(text) > len(longest) {
				longest = text
			}
		}
	}
	return longest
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

// earliest returns a position before which no match begins, or -1 if there is no match. The byte
// before it is ASCII.
func (p *Pattern) earliest(s string) int {
	at := 0
	if p.atEnd && !p.atBegin {
		for at = len(s); at > 0 && !p.alphabet.unused[s[at-1]]; at-- {
		}
	}
	if p.literal != "" && !p.atBegin && !strings.Contains(s[at:], p.literal) {
		return -1
	}
	return at
}

// context returns a rune that stands for r before a position: no assertion of the pattern tells the
// two apart. -1 is the beginning of the text.
func (p *Pattern) context(r rune) rune {
	switch {
	case r < 0 && p.assertions&(syntax.EmptyBeginText|syntax.EmptyBeginLine) != 0,
		r == '\n' && p.assertions&syntax.EmptyBeginLine != 0:
		return r
	case syntax.IsWordChar(r) && p.assertions&(syntax.EmptyWordBoundary|syntax.EmptyNoWordBoundary) != 0:
		return 'a'
	}
	return ' '
}
