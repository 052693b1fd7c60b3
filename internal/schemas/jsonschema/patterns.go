package jsonschema

import (
	"regexp"
	"regexp/syntax"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// maxInstructions bounds the programs of a schema's patterns, at about 40 bytes each. a{1000} has a thousand.
const maxInstructions = 1 << 20

// patterns compiles the patterns of one schema.
type patterns struct {
	compiled     map[string]js.Regexp
	unchecked    []string
	instructions int
	closed       bool // the schema is compiled; later calls are for values of the format "regex"
}

// compile never fails. A pattern that it cannot compile, or not within the limit, matches everything.
func (p *patterns) compile(pattern string) (js.Regexp, error) {
	if p.closed {
		return uncheckedPattern(pattern), nil
	}
	if p.compiled == nil {
		p.compiled = map[string]js.Regexp{}
	}
	if p.compiled[pattern] == nil {
		if re := p.withinLimit(pattern); re != nil {
			p.compiled[pattern] = re
		} else {
			p.compiled[pattern], p.unchecked = uncheckedPattern(pattern), append(p.unchecked, pattern)
		}
	}
	return p.compiled[pattern], nil
}

func (p *patterns) withinLimit(pattern string) *regexp.Regexp {
	// The parser itself copies a table for each class of Unicode, such as \pL.
	const instructionsPerClass = 128
	if p.instructions += instructionsPerClass * (strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`)); p.instructions > maxInstructions {
		return nil
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil
	}
	if p.instructions += instructions(tree); p.instructions > maxInstructions {
		return nil
	}
	re, _ := regexp.Compile(pattern)
	return re
}

// instructions estimates the size of a pattern's program. Repetitions nest to at most a thousand copies.
func instructions(re *syntax.Regexp) int {
	const runesPerInstruction = 16
	n := 1 + len(re.Rune)/runesPerInstruction
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	return min(n, maxInstructions+1) * max(re.Min, re.Max, 1)
}

type uncheckedPattern string

func (p uncheckedPattern) String() string        { return string(p) }
func (uncheckedPattern) MatchString(string) bool { return true }
