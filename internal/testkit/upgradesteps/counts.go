package upgradesteps

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// countOfComparison finds the conditions that can be told without a schema.
var countOfComparison = regexp.MustCompile(`\bcount\(([^(),]*(?:[<>]|[=!]=)[^(),]*)\)`)

// countsIn turns count(a > b) into count(int(a > b)) in the entries of each `compute` that are written on one line.
func countsIn(n *yaml.Node, lines []string) (all []insertion) {
	for _, child := range n.Content {
		all = append(all, countsIn(child, lines)...)
	}
	compute := value(n, "compute")
	for i := 0; compute != nil && i < len(compute.Content); i++ {
		entry := compute.Content[i]
		rest := string([]rune(lines[entry.Line-1])[entry.Column-1:])
		start := strings.Index(rest, entry.Value)
		if start < 0 {
			continue
		}
		column := func(offset int) int { return entry.Column + utf8.RuneCountInString(rest[:start+offset]) }
		for _, m := range countOfComparison.FindAllStringSubmatchIndex(entry.Value, -1) {
			all = append(all, insertion{entry.Line, column(m[2]), "int("}, insertion{entry.Line, column(m[3]), ")"})
		}
	}
	return all
}
