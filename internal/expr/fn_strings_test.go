package expr

import (
	"strings"
	"testing"
)

// The functions that take eight bytes at a time agree with package strings.
func TestLongTexts(t *testing.T) {
	r := newRand(t)
	for range 2000 {
		var b strings.Builder
		for range r.Intn(40) {
			if r.Intn(30) == 0 {
				b.WriteString(pick(r, []string{"É", "ÿ", "ж", "İ", "Ⱥ", "ẞ", "日", "\xff", "\xaf"}))
			}
			b.WriteByte("@AZ[`az{//.0\x00\x7f"[r.Intn(14)])
		}
		s, n := b.String(), r.Intn(50)
		small, _ := lower(nil, s)
		capital, _ := upper(nil, s)
		if string(small) != strings.ToLower(s) || string(capital) != strings.ToUpper(s) {
			t.Fatalf("%q is %q and %q", s, small, capital)
		}
		runes := strings.Split(s, "")
		if head := strings.Join(runes[:min(n, len(runes))], ""); runeCount(s) != int64(len(runes)) || runeOffset(s, int64(n)) != len(head) {
			t.Fatalf("%q has %d characters, and character %d at %d", s, runeCount(s), n, runeOffset(s, int64(n)))
		}
		sep := pick(r, []string{"/", "\x00", "\xff", "//"})
		parts := strings.Split(s, sep)
		for i := -len(parts) - 1; i <= len(parts); i++ {
			got, err := splitPart(s, sep, int64(i))
			if exists := -len(parts) <= i && i < len(parts); exists != (err == nil) || exists && got != parts[(i+len(parts))%len(parts)] {
				t.Fatalf("part %d of %q by %q is %q, %v", i, s, sep, got, err)
			}
		}
	}
}
