package notation

import (
	"bytes"
	"regexp"
	"strings"
)

const (
	totalPrefixes = "grand|overall|sub"
	totalWords    = "total|totals|totale|totaal|sum|summe|suma|somme|zwischensumme|sous-total|gesamt|gesamtsumme|gesamtergebnis|insgesamt|итого|合計|合计|总计|小計|小计"
	totalPattern  = `((` + totalPrefixes + `)[ -]?)?(` + totalWords + `)`
)

var (
	bareTotal     = regexp.MustCompile(`(?i)^ *` + totalPattern + `[ :]*$`)
	plainTotal    = regexp.MustCompile(`(?i)^ *(total|subtotal|grand total)[ :]*$`)
	leadingTotal  = regexp.MustCompile(`(?i)^` + totalPattern + `([ :]|$)`)
	subtotalLabel = regexp.MustCompile(`(?i)sub[ -]?total|zwischensumme|sous-total|小計|小计`)
)

const hashedBytes = 3

// hash has the low five bits of a text's first bytes, which for ASCII are the same in upper and lower case.
func hash(text []byte) int { return int(text[0]&31)<<10 | int(text[1]&31)<<5 | int(text[2]&31) }

// beginsTotal and endsTotal are set for the hash of each end of what totalPattern matches.
var beginsTotal, endsTotal = func() (begins, ends [1 << (5 * hashedBytes)]bool) {
	all := totalPrefixes + "|" + totalWords
	for word := range strings.SplitSeq(all+"|"+strings.ToUpper(all), "|") {
		begins[hash([]byte(word))] = true
		ends[hash([]byte(word[len(word)-hashedBytes:]))] = true
	}
	return begins, ends
}()

// IsTotal reports whether a spreadsheet could label a row of totals with a text: "Total", "Total East" or "East Total".
// It is fast enough for every field of a file, since most cost two look-ups.
func IsTotal(text []byte) bool {
	for len(text) > 0 && text[0] == ' ' {
		text = text[1:]
	}
	for len(text) > 0 && (text[len(text)-1] == ' ' || text[len(text)-1] == ':') {
		text = text[:len(text)-1]
	}
	if len(text) < hashedBytes {
		return false
	}
	if beginsTotal[hash(text)] && hasTotalEnding(text) && leadingTotal.Match(text) {
		return true
	}
	if !endsTotal[hash(text[len(text)-hashedBytes:])] {
		return false
	}
	last := text[bytes.LastIndexByte(text, ' ')+1:]
	return len(last) >= hashedBytes && beginsTotal[hash(last)] && bareTotal.Match(last)
}

// hasTotalEnding looks at the first word, and spares the regular expression such common ones as "South".
func hasTotalEnding(text []byte) bool {
	end := hashedBytes
	for end < len(text) && text[end] != ' ' && text[end] != ':' {
		end++
	}
	return endsTotal[hash(text[end-hashedBytes:])]
}

// IsBareTotal reports whether a label names no group, like "Grand Total".
func IsBareTotal(text string) bool { return bareTotal.MatchString(text) }

// IsPlainTotal reports whether a whole label is Total, Subtotal or Grand total.
func IsPlainTotal(text string) bool { return plainTotal.MatchString(text) }

// IsSubtotal reports whether a label is that of a subtotal, which no company has as its name.
func IsSubtotal(text string) bool { return subtotalLabel.MatchString(text) }
