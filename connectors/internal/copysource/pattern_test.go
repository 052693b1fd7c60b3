package copysource

import "testing"

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, schema, table string
		want                   bool
	}{
		{"*", "public", "a\n.b", true},
		{"*", "other", "a", false},
		{"*.tmp_*", "other", "TMP_1", true},
		{"a", "public", "ab", false},
		{"a+", "public", "aa", false},
		{`"a.""b"`, "public", `a."b`, true},
		{`"a"`, "public", "A", false},
		{`"*"`, "public", "a", false},
	} {
		if p, ok := parsePattern(c.pattern, 2, literal("public")); !ok || p.matches(c.schema, c.table) != c.want {
			t.Errorf("%+v", c)
		}
	}
	for _, text := range []string{"", "a.", ".a", "a.b.c", `"a`, `a"b"`, `""`} {
		if _, ok := parsePattern(text, 2, literal("public")); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}
