package pgsink

import (
	"strings"
	"testing"
)

func TestMoneyLosesItsLocale(t *testing.T) {
	for printed, want := range map[string]string{
		"-$1,234.50":   "-001234.50",
		"1.234,50 kr.": "001234.50",
		"($0.05)":      "-000.05",
		"￥7":           "0.07",
		`[0:1][1:2]={{"1,50 €",NULL},{$2.00,"-3,00 €"}}`: "[0:1][1:2]={{001.50,NULL},{002.00,-003.00}}",
	} {
		render := withoutLocale(func(dst []byte, _ int) ([]byte, error) { return append(dst, printed...), nil }, strings.Contains(printed, "{"))
		if got, err := render([]byte("7\t"), 0); err != nil || string(got) != "7\t"+want {
			t.Errorf("%s: got %q, %v; want %s", printed, got, err, want)
		}
	}
}
