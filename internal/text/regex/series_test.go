package regex

import (
	"fmt"
	"regexp"
	"testing"
)

func TestScannerEqualsRegexp(t *testing.T) {
	texts := []string{""}
	for i := 0; len(texts[i]) < 5; i++ {
		for _, c := range []string{"a", "b", " ", "\n", "é"} {
			texts = append(texts, texts[i]+c)
		}
	}
	for _, pattern := range []string{`(a+)`, `(a*)`, `(a)|b`, `^(a)`, `(?m)^(a)`, `(?m)(a)$`, `(a)$`, `\b(a)`, `(a)\B`, `^a|(b)`, `(.)b?`, `(\S+) `, `a|()$`, `^(a*)`, `(ab)`} {
		re := regexp.MustCompile(pattern)
		scanner := new(Cache).NewScanner(NewSeries(re, []int{1, 0, 1}))
		for _, text := range texts {
			var want []Match
			for i, groups := range re.FindAllStringSubmatch(text, 3) {
				at := re.FindAllStringIndex(text, 3)[i]
				want = append(want, Match{at[0], at[1], []string{groups[1], groups[0], groups[1]}})
			}
			if got := scanner.All(text, 3); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%s in %q: got %v, want %v", pattern, text, got, want)
			}
		}
	}
}
