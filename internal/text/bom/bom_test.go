package bom

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOnlyALeadingMarkIsRemoved(t *testing.T) {
	for _, c := range []struct{ text, trimmed, decoded string }{
		{"", "", ""},
		{"a", "a", "a"},
		{"\ufeff", "", ""},
		{"\ufeffü\ufeff", "ü\ufeff", "ü\ufeff"},
		{"\xef\xbb", "\xef\xbb", "\xef\xbb"},
		{"K\xf6ln", "K\xf6ln", "K\xf6ln"},
		{"\ufeffK\xf6ln", "K\xf6ln", "K\xf6ln"},
		{"\xff\xfe\xfc\x00", "\xff\xfe\xfc\x00", "ü"},
		{"\xfe\xff\x00\xfc", "\xfe\xff\x00\xfc", "ü"},
		{"\xff\xfea\x00b", "\xff\xfea\x00b", "a\ufffd"},
	} {
		if got := Trim([]byte(c.text)); string(got) != c.trimmed {
			t.Errorf("Trim(%q) = %q, want %q", c.text, got, c.trimmed)
		}
		if got := Decode([]byte(c.text)); string(got) != c.decoded {
			t.Errorf("Decode(%q) = %q, want %q", c.text, got, c.decoded)
		}
		if got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(c.text)))); err != nil || string(got) != c.decoded {
			t.Errorf("NewReader(%q) gives %q and %v, want %q", c.text, got, err, c.decoded)
		}
	}
}
