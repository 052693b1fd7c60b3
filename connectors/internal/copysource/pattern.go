package copysource

import (
	"regexp"
	"slices"
	"strings"
)

// partSyntax matches the first part of a pattern, and the dot after it.
var partSyntax = regexp.MustCompile(`^(?:"((?:[^"]|"")+)"|([^".]+))(\.|$)`)

// pattern matches a schema, a table and perhaps a column.
type pattern struct {
	text  string
	parts []*regexp.Regexp
	exact bool // it has no *
}

// parsePattern reads a pattern of so many parts, whose first may be left out. A part in double quotes is
// a name. Any other ignores case, and * stands for any text.
func parsePattern(text string, parts int, schema *regexp.Regexp) (p pattern, ok bool) {
	p = pattern{text: text, exact: true}
	for more := true; more; {
		found := partSyntax.FindStringSubmatch(text)
		if found == nil {
			return p, false
		}
		if quoted := found[1]; quoted != "" {
			p.parts = append(p.parts, literal(strings.ReplaceAll(quoted, `""`, `"`)))
		} else {
			p.parts = append(p.parts, wildcard(found[2]))
			p.exact = p.exact && !strings.Contains(found[2], "*")
		}
		text, more = text[len(found[0]):], found[3] != ""
	}
	if len(p.parts) < parts {
		p.parts = slices.Insert(p.parts, 0, schema)
	}
	return p, len(p.parts) == parts
}

func literal(name string) *regexp.Regexp { return regexp.MustCompile(anchored(name)) }

func wildcard(text string) *regexp.Regexp {
	return regexp.MustCompile("(?is)" + strings.ReplaceAll(anchored(text), `\*`, ".*"))
}

func anchored(text string) string {
	return "^" + regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD")) + "$"
}

// matches compares names with as many of the pattern's parts.
func (p pattern) matches(names ...string) bool {
	for i, name := range names {
		if !p.parts[i].MatchString(name) {
			return false
		}
	}
	return true
}

// occursIn reports whether the pattern matches a table, or one of its columns.
func (p pattern) occursIn(d *Definition) bool {
	return p.matches(d.Schema, d.Name) && (len(p.parts) == 2 || d.find(func(c Column) bool { return p.parts[2].MatchString(c.Copy.Name) }) != nil)
}

type patterns []pattern

func (all patterns) match(names ...string) bool {
	return slices.ContainsFunc(all, func(p pattern) bool { return p.matches(names...) })
}
