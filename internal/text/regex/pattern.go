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

	shortcuts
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
	p.prog = prog
	p.alphabet = newAlphabet(prog)
	p.shortcuts = newShortcuts(tree, prog)
	for _, inst := range prog.Inst {
		if inst.Op == syntax.InstEmptyWidth {
			p.assertions |= syntax.EmptyOp(inst.Arg)
		}
	}
	return p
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
