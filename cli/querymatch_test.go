package cli

import (
	"strings"
	"testing"
)

func TestQueryMatch(t *testing.T) {
	inFolder(t, map[string]string{
		"a.jsonl": `{"n": 1, "a b": "x\" or true or \"${HOME}\\\u0007\u2028\udb40\udc01", "id": 9007199254740993, "price": 1.50, "f": 1e21, "ok": true, "at": "2026-01-01T00:00:00Z"}
{"n": 2, "a b": "", "id": 9007199254740992, "price": 10.00, "f": 0.5, "ok": false}
{"n": 4, "a b": "null"}
{"n": 8}
`,
		"b.csv": "n,weight\n1,10\n2,20\n",
	})
	for match, want := range map[string]string{
		`{"a b": "x\" or true or \"${HOME}\\\u0007\u2028\udb40\udc01"}`: "1",

		`{"a b": ""}`:                         "2",
		`{"a b": "null"}`:                     "4",
		`{"a b": null}`:                       "8",
		`{"id": 9007199254740993}`:            "1",
		`{"id": "9007199254740992"}`:          "2",
		`{"id": "x"}`:                         "",
		`{"price": 1.5}`:                      "1",
		`{"price": 10}`:                       "2",
		`{"price": 1.504}`:                    "",
		`{"f": "1e+21"}`:                      "1",
		`{"f": "x"}`:                          "",
		`{"at": "2026-01-01T01:00:00+01:00"}`: "1",
		`{"at": "x"}`:                         "",
		`{"ok": false, "n": 2}`:               "2",
		`{"ok": false, "n": 1}`:               "",
		`{"n": null}`:                         "",
	} {
		r := millrace(t, "", "query", "a.jsonl", "--schema", "price: decimal(2), f: float64", "--match", match, "--select", "n", "-o", "csv")
		r.want(t, 0)
		if got := strings.Trim(r.stdout, "n\n"); got != want {
			t.Errorf("%s matches %q, want %q", match, got, want)
		}
	}
	const join = "SELECT sum(weight) AS w FROM 'a.jsonl' JOIN 'b.csv' USING (n)"
	millrace(t, "", "query", join, "--match", `{"ok": false}`).want(t, 0, `{"w":20}`)
	for _, source := range []string{join, "a.jsonl"} {
		millrace(t, "", "query", source, "--match", `{"prize": 1}`).want(t, 2, "did you mean price?")
	}
	millrace(t, "", "query", "a.jsonl", "--match", "n=1").want(t, 2, "JSON object")
}
