package expr

import (
	"strings"
	"testing"
)

// A pipeline finds a key in a message only if it is whole and quoted at most once.
func TestKeysAreShownWholeOrNotAtAll(t *testing.T) {
	for _, key := range []string{"sesame" + strings.Repeat("0", 250), `sesame\"`} {
		p, err := compile(`int(hmac(s, "`+key+`"))`, mustSchema(t, "s string"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, shown := range []string{(&Fault{Text: p.text}).Error(), p.New().wrap(errTooMuchText).Error(), p.Canonical(), Redact(p.text)} {
			if strings.Contains(shown, "sesame") || !strings.Contains(shown, "hmac(s, ") {
				t.Errorf("shown as %s", shown)
			}
		}
	}
}

func TestRedact(t *testing.T) {
	for text, changes := range map[string]bool{`let k = 'sesame'; s | hmac (k)`: true, `hmac(s, b"sesame")`: true, `hmac == "sesame"`: false, `s == "hmac(sesame)"`: false} {
		if got := Redact(text); changes == strings.Contains(got, "sesame") || !changes && got != text {
			t.Errorf("%s is stored as %s", text, got)
		}
	}
}

func TestAnotherKeyIsAnotherProgram(t *testing.T) {
	a, _ := compile(`hmac("x", "one")`, emptySchema, Options{})
	b, _ := compile(`hmac("x", "two")`, emptySchema, Options{})
	if a.Canonical() == b.Canonical() {
		t.Errorf("both are %s", a.Canonical())
	}
}
