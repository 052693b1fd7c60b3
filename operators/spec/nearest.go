package spec

import (
	"strings"

	"github.com/millrace/millrace/internal/text/typo"
)

// DidYouMean returns a hint for an unknown name: the nearest known name, or all of them if
// they are few.
func DidYouMean(name string, known []string) string {
	best := Nearest(name, known)
	switch {
	case best != "":
		return "did you mean " + best + "?"
	case len(known) == 1:
		return "the only choice is " + known[0]
	case len(known) > 0 && len(known) <= 12:
		return "expected one of " + strings.Join(known, ", ")
	}
	return ""
}

// Nearest returns the known name of which name is most likely a typo, or "". It ignores
// case and allows one edit in short names and a third of the letters in longer ones. Ties
// are broken alphabetically.
func Nearest(name string, known []string) string {
	if name == "" {
		return ""
	}
	return typo.Nearest(name, known, max(1, min(3, len(name)/3)))
}
