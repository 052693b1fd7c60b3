package infer

import (
	"strings"
	"testing"
)

func TestHasTotalWord(t *testing.T) {
	for words, want := range map[string]bool{
		"total totals totale totaal subtotal grand-total sous-total sum summe suma somme zwischensumme": true,
		"gesamt gesamtsumme gesamtergebnis insgesamt итого 合計 合计 总计 小計 小计":                              true,
		"summer consumer checksum totally comment ergebnis итогов 時計 al":                                false,
	} {
		for word := range strings.FieldsSeq(words + " " + strings.ToUpper(words)) {
			for _, line := range []string{word, "7;" + word + " East;1"} {
				if got := hasTotalWord(line); got != want {
					t.Errorf("%q: got %t", line, got)
				}
			}
		}
	}
}
