package regex

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"unsafe"
)

// Series is a regular expression of which all matches are wanted, with some of their groups. It is immutable.
//
// A Matcher finds the next match in the rest of the text, unless the expression can match an empty text
// or looks at what precedes it, as \b does. Those are left to package regexp, which allocates.
type Series struct {
	re       *regexp.Regexp
	numbers  []int // of the groups
	whole    *Pattern
	groups   []*Pattern
	anchored bool // a match begins at the start of the text
	behind   bool // a match depends on the text before it
}

// NewSeries prepares an expression from regexp.Compile. The groups must exist.
func NewSeries(re *regexp.Regexp, groups []int) *Series {
	s := &Series{re: re, numbers: groups, whole: New(re, 0)}
	patterns := map[int]*Pattern{0: s.whole}
	for _, g := range groups {
		if patterns[g] == nil {
			patterns[g] = New(re, g)
		}
		s.groups = append(s.groups, patterns[g])
	}
	tree, _ := syntax.Parse(re.String(), syntax.Perl)
	program, _ := syntax.Compile(tree.Simplify())
	s.anchored = program.StartCond()&syntax.EmptyBeginText != 0
	s.behind = slices.ContainsFunc(program.Inst, func(i syntax.Inst) bool {
		return i.Op == syntax.InstEmptyWidth && syntax.EmptyOp(i.Arg)&^(syntax.EmptyEndLine|syntax.EmptyEndText) != 0
	})
	return s
}

// Match is the bytes [From, To) of a text.
type Match struct {
	From, To int
	Groups   []string // in the order of NewSeries; "" for one that takes no part
}

// Scanner runs a Series.
type Scanner struct {
	series *Series
	whole  *Matcher
	groups []*Matcher

	// The result of All.
	matches []Match
	texts   []string
}

// NewScanner returns a scanner that keeps its automata in c, and belongs to the same goroutine.
func (c *Cache) NewScanner(s *Series) *Scanner {
	sc := &Scanner{series: s, whole: c.NewMatcher(s.whole)}
	matchers := map[*Pattern]*Matcher{s.whole: sc.whole}
	for _, p := range s.groups {
		if matchers[p] == nil {
			matchers[p] = c.NewMatcher(p)
		}
		sc.groups = append(sc.groups, matchers[p])
	}
	return sc
}

// All returns the matches that regexp's FindAll would, at most limit of them. They are valid until the next call.
func (sc *Scanner) All(text string, limit int) []Match {
	sc.matches, sc.texts = sc.matches[:0], sc.texts[:0]
	for at := 0; len(sc.matches) < limit; {
		found, ok := sc.whole.Find(text[at:])
		if !ok {
			break
		}
		if found == "" || sc.series.behind && !sc.series.anchored {
			return sc.byRegexp(text, limit)
		}
		for _, m := range sc.groups {
			group, _ := m.Find(text[at:])
			sc.texts = append(sc.texts, group)
		}
		from := int(uintptr(unsafe.Pointer(unsafe.StringData(found))) - uintptr(unsafe.Pointer(unsafe.StringData(text))))
		at = from + len(found)
		sc.add(from, at)
		if sc.series.anchored {
			break
		}
	}
	return sc.matches
}

func (sc *Scanner) byRegexp(text string, limit int) []Match {
	sc.matches, sc.texts = sc.matches[:0], sc.texts[:0]
	for _, at := range sc.series.re.FindAllStringSubmatchIndex(text, limit) {
		for _, g := range sc.series.numbers {
			sc.texts = append(sc.texts, text[max(at[2*g], 0):max(at[2*g+1], 0)])
		}
		sc.add(at[0], at[1])
	}
	return sc.matches
}

// add appends a match whose groups are the last of texts.
func (sc *Scanner) add(from, to int) {
	sc.matches = append(sc.matches, Match{from, to, sc.texts[len(sc.texts)-len(sc.groups):]})
}
