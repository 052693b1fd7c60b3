package findings

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
)

func TestGitHubEscapes(t *testing.T) {
	got := GitHub([]Finding{{"./a,b:c.yaml", 3, 4, "error", "name", "100%\r\n::notice::x", "fix it"}})
	if want := "::error file=a%2Cb%3Ac.yaml,line=3,col=4,title=name::100%25%0D%0A::notice::x; fix it\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSARIF(t *testing.T) {
	path, _ := filepath.Abs("dir/a #1.yaml")
	text, _ := json.Marshal(SARIF([]Finding{{File: path, Severity: "warning", Message: "[a](b) {0} {by: {}}"}}, "1"))
	for _, want := range []string{`"uri":"dir/a%20%231.yaml"`, `"startLine":1`, `"text":"\\[a\\](b) {{0}} {{by: {{}}}}"`, `"rules":[{"id":"pipeline"}]`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %s in %s", want, text)
		}
	}
	// In SARIF, null results mean that the tool failed.
	if text, _ = json.Marshal(SARIF(nil, "1")); !strings.Contains(string(text), `"results":[]`) {
		t.Errorf("without findings: %s", text)
	}
}
