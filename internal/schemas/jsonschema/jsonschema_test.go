package jsonschema

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func parse(t *testing.T, text string, imports map[string]string) *Schema {
	t.Helper()
	s, err := Parse(text, imports)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestIdentity(t *testing.T) {
	a := parse(t, `{"type": "integer", "maximum": 9007199254740993}`, nil).Identity()
	if a != parse(t, `{"maximum":9007199254740993,"type":"integer"}`, nil).Identity() || a == parse(t, `{"type":"integer","maximum":9007199254740992}`, nil).Identity() {
		t.Errorf("the identity is %s", a)
	}
}

func TestARefIsNeverFetched(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a URL was fetched") }))
	defer web.Close()
	file := filepath.Join(t.TempDir(), "s.json")
	if err := os.WriteFile(file, []byte("{}"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, keyword := range []string{"$ref", "$schema"} {
		for _, url := range []string{web.URL, "file://" + filepath.ToSlash(file)} {
			if _, err := Parse(fmt.Sprintf(`{%q: %q}`, keyword, url), nil); err == nil || !strings.Contains(err.Error(), "never fetched") {
				t.Errorf("%s %s: %v", keyword, url, err)
			}
		}
	}
}

func TestImports(t *testing.T) {
	for name, text := range map[string]string{
		"id.json":                  `{"$ref": "id.json"}`,
		"../lib/id.json":           `{"$id": "https://a.example/x/y.json", "allOf": [{"$ref": "../lib/id.json"}]}`,
		"https://b.example/id":     `{"$ref": "https://b.example/id#"}`,
		"urn:example:customer:id1": `{"$ref": "urn:example:customer:id1"}`,
	} {
		s := parse(t, text, map[string]string{name: `{"type": "string"}`, "d.json": "false"})
		if s.Root().Validate("x") != nil || s.Root().Validate(true) == nil {
			t.Errorf("%s is not resolved", name)
		}
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		`{"allOf": [` + strings.Repeat("{},", maxSubschemas) + `{}]}`:                                               "objects",
		`{"properties": {"` + strings.Repeat("n", 1<<19) + `": {"allOf": [` + strings.Repeat("{},", 100) + `{}]}}}`: "paths",
		`{"type": "text"}`:        "/type",
		`{"type": "string"} 1`:    "after top-level value",
		`{"minimum": 1e99999999}`: "exponent",
		strings.Repeat(`{"not":`, maxDepth) + "{}" + strings.Repeat("}", maxDepth): "nested",
		`{"enum": [` + strings.Repeat("1,", maxValues) + `1]}`:                     "tokens",
		strings.Repeat(" ", maxBytes) + "{}":                                       "MiB",
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", text, err, want)
		}
	}
}

func TestPatternsOfOtherLanguagesAreAccepted(t *testing.T) {
	if got := parse(t, `{"pattern": "^(?!x)", "patternProperties": {"^a": {}}}`, nil).Unchecked(); fmt.Sprint(got) != "[^(?!x)]" {
		t.Errorf("unchecked: %v", got)
	}
}
