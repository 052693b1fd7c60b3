package findings

import (
	"net/url"
	"path/filepath"
	"strings"
)

type object = map[string]any

// SARIF returns a SARIF 2.1.0 log, to be encoded as JSON. version is Millrace's.
func SARIF(all []Finding, version string) any {
	rules, results := []object{}, []object{}
	listed := map[string]bool{}
	for _, f := range all {
		if !listed[f.rule()] {
			listed[f.rule()] = true
			rules = append(rules, object{"id": f.rule()})
		}
		results = append(results, object{
			"ruleId":  f.rule(),
			"level":   f.Severity,
			"message": object{"text": plainMessage(f.text())},
			"locations": []object{{"physicalLocation": object{
				"artifactLocation": object{"uri": uri(f.path())},
				"region":           object{"startLine": max(f.Line, 1), "startColumn": max(f.Col, 1)},
			}}},
		})
	}
	return object{
		"$schema": "https://json.schemastore.org/sarif-2.1.0.json",
		"version": "2.1.0",
		"runs": []object{{
			"tool":       object{"driver": object{"name": "millrace", "version": version, "rules": rules}},
			"columnKind": "unicodeCodePoints",
			"results":    results,
		}},
	}
}

var (
	braces   = strings.NewReplacer("{", "{{", "}", "}}")
	brackets = strings.NewReplacer(`\`, `\\`, "[", `\[`, "]", `\]`)
)

// plainMessage doubles every brace (SARIF 3.11.5), and escapes brackets if they could be taken for
// a link. Elsewhere they are literal text (3.11.6).
func plainMessage(text string) string {
	if strings.Contains(text, "](") {
		text = brackets.Replace(text)
	}
	return braces.Replace(text)
}

func uri(path string) string {
	u := url.URL{Path: path}
	if filepath.IsAbs(path) {
		u.Scheme, u.Path = "file", "/"+strings.TrimPrefix(path, "/") // a drive letter needs the slash
	}
	return u.String()
}
