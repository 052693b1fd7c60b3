package dsl

import (
	"strings"
	"testing"
)

func TestYAMLOfANode(t *testing.T) {
	const definition = "c: # clicks\n  description: naïve\n  schema: {n: int64}\n  topic:"
	for written, shown := range map[string]string{
		" {name: t}":                                  " {name: t}",
		" {password: 4711, name: t}":                  " {password: ***, name: t}",
		" {name: t, password: '4711'} # old":          " {name: t, password: ***} # old",
		"\n    password: \"47\\x311\"\n    name: t":   "\n    password: ***\n    name: t",
		"\n    password: >-\n      4711\n    name: t": "\n    password: ***\n      ***\n    name: t",
		"\n    name: &p 4711\n    password: *p":       "\n    name: ***\n    password: *p",
		"\n    password: ${UNSET:4711}\n    name: t":  "\n    password: ***\n    name: t",
	} {
		text := "pipeline: ads\nsources:\n  " + strings.ReplaceAll(definition+written, "\n", "\n  ") + "\n\n# Output.\nsinks:\n  o: {from: c, stdout: }\n"
		for _, newline := range []string{"\n", "\r\n"} {
			g := parseGood(t, strings.ReplaceAll(text, "\n", newline))
			if got := g.YAML(g.node(t, Source, "c")); got != definition+shown {
				t.Errorf("got\n%s\nwant\n%s", got, definition+shown)
			}
			if got := g.YAML(g.node(t, Sink, "o")); got != "o: {from: c, stdout: }" {
				t.Errorf("the last node is %q", got)
			}
		}
	}
}
