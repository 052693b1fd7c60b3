package tokenfile

import (
	"slices"
	"strings"
	"testing"
)

const a, b = "secret-0123456789", "secret+/abcdefghij=="

func TestFilesAsEditorsSaveThem(t *testing.T) {
	for _, text := range []string{
		a + "\n" + b,
		"\ufeff" + a + "\r\n" + b + "\r\n",
		"\ufeff# für die App\n\n  " + a + "\t\n#" + a + "\n" + b + "\n\n",
	} {
		if got, err := parse([]byte(text)); err != nil || !slices.Equal(got, []string{a, b}) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestErrorsNameTheCauseAndNoToken(t *testing.T) {
	for text, want := range map[string]string{
		"":                            "no token",
		"\ufeff\r\n# secret\n":        "no token",
		a + "\nsecret\n":              "line 2: a token must have 16",
		strings.Repeat("secret", 200): "to 1024 characters",
		"Bearer " + a:                 "line 1 has a space",
		`"` + a + `"`:                 "a quote",
		a + "\u200b":                  "not printable ASCII",
		"\xff\xfes\x00e\x00":          "UTF-16",
		strings.Repeat(a+"\n", 4000):  "exceeds 64 KiB",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}
