package manual

import (
	"regexp"
	"strings"
)

var markup = regexp.MustCompile(`\[([^\]]+)\]\([^)\s]+\)|\*\*(\w[^*]*)\*\*`)

// Plain removes links and bold type from Markdown. Backticks stay, since keys such as by and on
// would read as words.
func Plain(markdown string) string { return markup.ReplaceAllString(markdown, "$1$2") }

// Blocks splits Markdown into paragraphs and list items, each as one line to wrap, with "" where a
// blank line was. The rows of a table become items, and a heading ends with a colon. Lines of code begin with a space.
func Blocks(markdown string) (blocks []string) {
	code, open := false, false
	for line := range strings.SplitSeq(markdown, "\n") {
		last := len(blocks) - 1
		switch {
		case strings.HasPrefix(line, "```"):
			code = !code
		case code:
			blocks = append(blocks, "  "+line)
		case strings.HasPrefix(line, "#"):
			blocks = append(blocks, strings.TrimLeft(line, "# ")+":")
		case strings.HasPrefix(line, "|-"):
			blocks = blocks[:max(last, 0)] // the table's head
		case strings.HasPrefix(line, "|"):
			blocks = append(blocks, "- "+strings.ReplaceAll(strings.Trim(line, "| "), " | ", ": "))
		case open && last >= 0 && line != "" && !strings.HasPrefix(line, "- "):
			blocks[last] += " " + line
		default:
			blocks = append(blocks, line)
		}
		open = line != ""
	}
	return blocks
}
