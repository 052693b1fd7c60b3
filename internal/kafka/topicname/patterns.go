package topicname

import (
	"fmt"
	"path"
	"strings"
)

// Patterns selects topics as path.Match does. A pattern that begins with ! excludes. Without any other, all remaining
// topics are selected.
type Patterns []string

// Check returns an error for the first malformed pattern.
func (ps Patterns) Check() error {
	for _, pattern := range ps {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("--topic %q: write a name, or a pattern such as 'shop.*'", pattern)
		}
	}
	return nil
}

// Selects reports whether the patterns include a topic.
func (ps Patterns) Selects(name string) bool {
	all, included := true, false
	for _, pattern := range ps {
		pattern, excludes := strings.CutPrefix(pattern, "!")
		matches, _ := path.Match(pattern, name)
		if matches && excludes {
			return false
		}
		all = all && excludes
		included = included || matches
	}
	return all || included
}
