package expr

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func TestLikeAgainstRegexp(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	parts := [][2]string{{"a", "a"}, {"b", "b"}, {"ä", "ä"}, {"%", ".*"}, {"_", "."}, {"é%", "%"}, {"éé", "é"}}
	letters := []string{"a", "b", "ä", "%", "é"}
	for range 2000 {
		var pattern, equivalent strings.Builder
		for range rng.IntN(6) {
			part := parts[rng.IntN(len(parts))]
			pattern.WriteString(part[0])
			equivalent.WriteString(part[1])
		}
		want := regexp.MustCompile("^" + equivalent.String() + "$")
		for range 20 {
			text := ""
			for range rng.IntN(7) {
				text += letters[rng.IntN(len(letters))]
			}
			if got, err := like(text, pattern.String(), "é"); err != nil || (got == triTrue) != want.MatchString(text) {
				t.Fatalf("like(%q, %q) is %d, %v", text, &pattern, got, err)
			}
		}
	}
}
