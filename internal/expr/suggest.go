package expr

import (
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/text/typo"
	"github.com/millrace/millrace/operators/columnar"
)

// oddColumn returns the column whose name covers rune at of text, if that name is not an
// identifier (Unit Price, order-id).
func oddColumn(text string, schema *columnar.Schema, at int) string {
	runes := []rune(text)
	for _, c := range schema.Columns {
		if !strings.ContainsFunc(c.Name, func(r rune) bool {
			return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !(r == '.' && c.Path() != nil)
		}) {
			continue
		}
		name := []rune(c.Name)
		for from := max(0, at-len(name)+1); from <= at && from+len(name) <= len(runes); from++ {
			if string(runes[from:from+len(name)]) == c.Name {
				return c.Name
			}
		}
	}
	return ""
}

// didYouMean returns a hint with the nearest candidate, empty if none is near.
func didYouMean(name string, candidates []string) string {
	if best := typo.Nearest(name, candidates, 1+len(name)/3); best != "" {
		return "did you mean " + best + "?"
	}
	return ""
}
