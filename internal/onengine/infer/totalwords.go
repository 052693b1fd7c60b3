package infer

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const totalWord = `((grand|overall|sub)[ -]?)?(totals?|totale|totaal|sum|summe|suma|somme|zwischensumme|sous-total|gesamt(summe|ergebnis)?|insgesamt|итого|合計|合计|总计|小計|小计)`

var (
	totalLabel    = regexp.MustCompile(`(?i)^ *` + totalWord + `[ :]*$`)
	leadingTotal  = regexp.MustCompile(`(?i)^ *` + totalWord + `([ :]|$)`)
	trailingTotal = regexp.MustCompile(`(?i) ` + totalWord + `[ :]*$`)
	subtotalLabel = regexp.MustCompile(`(?i)sub[ -]?total|zwischensumme|sous-total|小計|小计`)
)

// totalEndings has an ending of every totalWord.
var totalEndings = []string{"total", "totals", "totale", "totaal", "sum", "summe", "suma", "somme", "gesamt", "ergebnis", "итого", "計", "计"}

// tailHash has the low five bits of a text's last bytes, which are the same in upper and lower case.
type tailHash uint32

const tailHashes = 1 << 15 // of three bytes

func (h tailHash) add(b byte) tailHash { return h<<5 | tailHash(b&31) }

// endsTotal is set for the tailHash of each ending.
var endsTotal = func() (ends [tailHashes]bool) {
	for _, ending := range totalEndings {
		var h tailHash
		for i := range len(ending) {
			h = h.add(ending[i])
		}
		ends[h%tailHashes] = true
	}
	return ends
}()

// isGroupLabel matches "Total East" and "East Total". One expression for both would be tried at every byte of every cell.
func isGroupLabel(text string) bool {
	return hasTotalWord(text) && (leadingTotal.MatchString(text) || trailingTotal.MatchString(text))
}

// hasTotalWord is fast enough for every line of a file: most bytes cost one look-up, and no mispredicted branch.
func hasTotalWord(text string) bool {
	var h tailHash
	for i := range len(text) {
		h = h.add(text[i])
		if endsTotal[h%tailHashes] && totalWordEnds(text[:i+1], text[i+1:]) {
			return true
		}
	}
	return false
}

// totalWordEnds reports whether a whole totalWord ends between two parts of a text.
func totalWordEnds(before, after string) bool {
	if next, _ := utf8.DecodeRuneInString(after); unicode.IsLetter(next) {
		return false
	}
	endsWith := func(ending string) bool { return strings.EqualFold(before[max(0, len(before)-len(ending)):], ending) }
	if !slices.ContainsFunc(totalEndings, endsWith) {
		return false
	}
	start := len(strings.TrimRightFunc(before, unicode.IsLetter))
	return totalLabel.MatchString(before[start:])
}
