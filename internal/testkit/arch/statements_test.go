package arch

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestOneStatementOnALine(t *testing.T) {
	for statement, want := range map[string]string{
		"if err := f(); err != nil {}":                "",
		"if v, ok := m[k]; ok {}":                     "",
		"if got, want := f(), 1; got != want {}":      "",
		"if m.tries++; m.tries > 3 {}":                "",
		"if s[i], err = f(); len(s[i]) > 0 {}":        "",
		"switch n := f(); { case n > 0: }":            "",
		"switch m.kind = f(); m.kind {}":              "",
		"a, b = b, a":                                 "",
		"a, b, c := f()":                              "",
		"if m.saving = false; err == nil {}":          "the if does not test",
		"if <-slots; more {}":                         "the if does not test",
		"if f(); done {}":                             "the if does not test",
		"if a {} else if n++; done {}":                "the if does not test",
		"if n := f(); m.n > 0 {}":                     "the if does not test",
		"if m.n, m.done = 0, f(); m.done {}":          "the if does not test",
		"switch seen[k] = true; { case len(k) > 0: }": "the switch does not test",
		"a, b, c = 1, 2, 3":                           "assigns 3 values",
		"for a, b, c := 1, 2, 3; ; {}":                "assigns 3 values",
	} {
		text := "// Package engine x\npackage engine\nfunc f() {\n" + statement + "\n}"
		faults, err := Check(fstest.MapFS{"engine/a.go": {Data: []byte(text)}})
		switch {
		case err != nil:
			t.Errorf("%s: %v", statement, err)
		case want == "" && len(faults) > 0:
			t.Errorf("%s: refused with %q", statement, faults)
		case want != "" && (len(faults) != 1 || !strings.HasPrefix(faults[0], "engine/a.go:4:") || !strings.Contains(faults[0], want)):
			t.Errorf("%s: got %q, not one fault in line 4 with %q", statement, faults, want)
		}
	}
}
