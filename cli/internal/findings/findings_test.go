package findings

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"testing"
)

func TestGitHubEscapes(t *testing.T) {
	got := GitHub([]Finding{{"./a,b:c.yaml", 3, 4, "error", "name", "100%\r\n::notice::x", "fix it"}})
	if want := "::error file=a%2Cb%3Ac.yaml,line=3,col=4,title=name::100%25%0D%0A::notice::x; fix it\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestSARIF compares whole logs, since a reader finds a property only in its proper place.
func TestSARIF(t *testing.T) {
	const log = `{
		"$schema": "https://json.schemastore.org/sarif-2.1.0.json", "version": "2.1.0",
		"runs": [{
			"tool": {"driver": {"name": "millrace", "version": "v1", "rules": [%s]}},
			"columnKind": "unicodeCodePoints", "results": [%s]}]}`
	result := func(rule, level, text, uri string, line, column int) string {
		return fmt.Sprintf(`{"ruleId": %q, "level": %q, "message": {"text": %q}, "locations": [{"physicalLocation": {
			"artifactLocation": {"uri": %q}, "region": {"startLine": %d, "startColumn": %d}}}]}`, rule, level, text, uri, line, column)
	}
	path, _ := filepath.Abs("dir/a #1.yaml")
	for name, c := range map[string]struct {
		findings       []Finding
		rules, results string
	}{
		"no findings": {}, // null results would mean that the tool failed
		"no rule or position, and text to escape": {
			[]Finding{{File: path, Severity: "warning", Message: "[a](b) {0} {by: {}}"}},
			`{"id": "pipeline"}`, result("pipeline", "warning", `\[a\](b) {{0}} {{by: {{}}}}`, "dir/a%20%231.yaml", 1, 1),
		},
		"one rule twice": {
			[]Finding{{"a.yaml", 3, 4, "error", "name", "no [x]", "fix it"}, {"b.yaml", 5, 6, "error", "name", "no y", ""}},
			`{"id": "name"}`, result("name", "error", "no [x]; fix it", "a.yaml", 3, 4) + "," + result("name", "error", "no y", "b.yaml", 5, 6),
		},
	} {
		var got, want any
		text, err := json.Marshal(SARIF(c.findings, "v1"))
		if err := errors.Join(err, json.Unmarshal(text, &got), json.Unmarshal(fmt.Appendf(nil, log, c.rules, c.results), &want)); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %v\nwant %v", name, got, want)
		}
	}
}
