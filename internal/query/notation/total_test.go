package notation

import (
	"strings"
	"testing"
)

func TestIsTotal(t *testing.T) {
	for words, want := range map[string]bool{
		totalWords + "|subtotal|grand-total|Grand Total|sub total|Итого":             true,
		"summer|consumer|checksum|totally|south|grand|ergebnis|итогов|時計|al|a sum b": false,
	} {
		for word := range strings.SplitSeq(words+"|"+strings.ToUpper(words), "|") {
			for _, text := range []string{word, " " + word + ": ", word + " East", word + ":7", "2026 " + word} {
				if got := IsTotal([]byte(text)); got != want {
					t.Errorf("%q: got %t", text, got)
				}
			}
		}
	}
}
