package dsl

import (
	"fmt"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/operators/spec"
)

// YAML gives special meaning to characters that are common in expressions: `? :`, a leading
// `!`, `*`, `&`, `"`, `>` or `[`, and ` #`. The library's errors give a line at best and talk
// about anchors and block mappings. This file turns them into useful advice.
//
// The library reports where the enclosing mapping began, if anything. We find the real line by
// searching for the shortest prefix of the file that gives the same error. If YAML could
// misread the value on that line, we replace it and parse again. If the error disappears or
// moves down, that value was the cause.

// maxTrapBytes bounds the time spent reparsing. Larger files get the library's message.
const maxTrapBytes = 128 << 10

var (
	// contextual are the messages that name the line before the construct.
	contextual = regexp.MustCompile(`^did not find expected (key|node content|'-' indicator|',' or|<)`)
	yamlLine   = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)
	keyValue   = regexp.MustCompile(`^(\s*(?:- )*\s*)([A-Za-z0-9_.-]+):\s+(\S.*?)\s*$`)
	anchorIn   = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)
)

// explainYAML records a YAML parse error, described by its cause if that can be found.
func (f *file) explainYAML(err error) {
	m := yamlLine.FindStringSubmatch(err.Error())
	if m == nil {
		f.errorf(f.pos(1, 1), "yaml", "%s", err)
		return
	}
	line, _ := strconv.Atoi(m[1])
	msg := m[2]
	if contextual.MatchString(msg) {
		line++
	}
	line = min(max(line, 1), len(f.lines))
	if a := anchorIn.FindStringSubmatch(msg); a != nil {
		f.unknownAnchor(a[1])
		return
	}
	if len(f.text()) <= maxTrapBytes {
		line = f.errorLine(line, msg)
		if f.blameInvisible(line) || f.trapped(line, msg) {
			return
		}
	}
	p := f.pos(line, leadingSpaces(f.line(line))+1)
	f.errorf(p, "yaml", "this is not valid YAML: %s", msg).Hint = yamlAdvice(msg)
}

// trapped reports the trap on a line, if there is one.
func (f *file) trapped(line int, msg string) bool {
	if p, ok := f.tabIndent(line); ok {
		f.errorf(p, "yaml-tab", "a tab cannot indent YAML").Hint = "use spaces"
		return true
	}
	if f.quoteTrap(line) {
		return true
	}
	if p, what, ok := f.flowTrap(line); ok && strings.Contains(msg, "',' or") {
		f.errorf(p, "yaml-flow", "inside {...} or [...] YAML does not read %s as part of a plain value", what).Hint =
			"put this value in quotes, or write the mapping over several lines"
		return true
	}
	return false
}

// yamlAdvice returns the usual cause of a library error.
func yamlAdvice(msg string) string {
	switch {
	case strings.Contains(msg, "expected key"):
		return "the lines from here on do not form one mapping: check their indentation, and quote values with special characters"
	case strings.Contains(msg, "end of stream"):
		return "a quote or bracket that is opened from here on is not closed"
	case strings.Contains(msg, "',' or"):
		return "a { or [ that is opened from here on is not closed, or a value in it needs quotes"
	case strings.Contains(msg, "mapping values"):
		return "a value that contains `: ` needs quotes; a nested mapping begins on its own line"
	}
	return ""
}

// unknownAnchor reports an undefined alias with the position that the library omits.
func (f *file) unknownAnchor(name string) {
	for i := range f.lines {
		text := string(f.lines[i])
		if at := strings.Index(text, "*"+name); at >= 0 && !strings.HasPrefix(strings.TrimSpace(text), "#") {
			pos := f.pos(i+1, len([]rune(text[:at]))+1)
			if secretKey.MatchString(text[:at]) {
				f.errorf(pos, "yaml-alias", "YAML reads a value that begins with * as an alias").Hint = "put it in quotes"
				return
			}
			f.errorf(pos, "yaml-alias", "YAML reads *%s as an alias, and there is no &%s", name, name).Hint =
				"quote this expression if it is one"
			return
		}
	}
	f.errorf(f.pos(1, 1), "yaml-alias", "there is no anchor &%s for the alias *%s", name, name)
}

// errorLine returns the last line of the shortest prefix that fails with msg.
func (f *file) errorLine(line int, msg string) int {
	n := sort.Search(len(f.lines)-line, func(i int) bool {
		_, got := yamlError(f.head(line + i))
		return got == msg
	})
	return line + n
}

// tabIndent finds a tab in a line's indentation.
func (f *file) tabIndent(line int) (spec.Pos, bool) {
	text := f.line(line)
	if lead := leadingSpaces(text); lead < len(text) && text[lead] == '\t' {
		return f.pos(line, lead+1), true
	}
	return spec.Pos{}, false
}

// quoteTrap reports the value on a line if quoting it would fix the parse error there.
func (f *file) quoteTrap(line int) bool {
	text := string(f.line(line))
	m := keyValue.FindStringSubmatchIndex(text)
	if m == nil {
		return false
	}
	key, value := text[m[4]:m[5]], text[m[6]:m[7]]
	offset, why := trap(value)
	if why == "" {
		return false
	}
	before, _ := yamlError(f.text())
	if after, _ := yamlError(f.withLine(line, text[:m[6]]+"x")); after != 0 && after <= before {
		return false
	}
	col := len([]rune(text[:m[6]+offset])) + 1
	f.errorf(f.pos(line, col), "yaml-quote", "%s", why).Hint = fmt.Sprintf("quote this expression: %s: %s", key, yamlQuote(value))
	return true
}

// trap returns the byte offset at which YAML misreads a block-style value and why, or "".
func trap(value string) (int, string) {
	switch c := value[0]; c {
	case '"', '\'':
		if end := closingQuote(value); end > 0 && end+1 < len(value) {
			if rest := strings.TrimLeft(value[end+1:], " \t"); rest != "" && !strings.HasPrefix(rest, "#") {
				return len(value) - len(rest), "YAML ends the value at the closing quote and does not expect more"
			}
		}
		return 0, ""
	case '&', '*':
		return 0, fmt.Sprintf("YAML reads a leading %c as an anchor or alias", c)
	case '%', '@', '`':
		return 0, fmt.Sprintf("a YAML value cannot begin with %c", c)
	case '>', '|':
		return 0, fmt.Sprintf("YAML reads a leading %c as the start of a text block", c)
	case '{', '[':
		if balanced(value) && !strings.HasSuffix(value, "}") && !strings.HasSuffix(value, "]") {
			return 0, fmt.Sprintf("YAML reads a leading %c as a mapping or list", c)
		}
		return 0, ""
	case '-', '?':
		if strings.HasPrefix(value[1:], " ") {
			return 0, fmt.Sprintf("YAML reads a leading %c as part of a list or mapping", c)
		}
	case '!':
		return 0, "YAML reads a leading ! as a tag"
	}
	if at := strings.Index(value, ": "); at >= 0 {
		return at, "YAML reads `: ` inside a value as the start of a mapping"
	}
	if strings.HasSuffix(value, ":") {
		return len(value) - 1, "YAML reads a : at the end of a value as the start of a mapping"
	}
	return 0, ""
}

// closingQuote returns the offset of the quote matching value[0], or -1.
func closingQuote(value string) int {
	quote := value[0]
	for i := 1; i < len(value); i++ {
		switch {
		case value[i] == '\\' && quote == '"':
			i++
		case value[i] == quote && quote == '\'' && i+1 < len(value) && value[i+1] == quote:
			i++
		case value[i] == quote:
			return i
		}
	}
	return -1
}

// flowTrap finds a character on a line that is not allowed unquoted inside {...}.
func (f *file) flowTrap(line int) (spec.Pos, string, bool) {
	text := f.line(line)
	depth, value := 0, nothing
	var quote rune // the quote that closes the current value
	for i, r := range text {
		switch {
		case quote != 0:
			if r == quote {
				quote = 0
			}
		case depth > 0 && value == quoted && !strings.ContainsRune(" ,:}]", r),
			depth > 0 && value == plain && strings.ContainsRune(`?[{`, r):
			return f.pos(line, i+1), string(r), true
		case r == '{' || r == '[':
			depth, value = depth+1, nothing
		case r == '}' || r == ']':
			depth, value = depth-1, nothing
		case r == ',':
			value = nothing
		case r == ':' && (i+1 == len(text) || text[i+1] == ' '): // end of a key
			value = nothing
		case (r == '"' || r == '\'') && value == nothing:
			quote, value = r, quoted
		case r != ' ' && value == nothing:
			value = plain
		}
	}
	return spec.Pos{}, "", false
}

// What flowTrap has read of the current value.
const (
	nothing = iota
	plain
	quoted
)

// text returns the whole file.
func (f *file) text() string { return f.withLine(0, "") }

// withLine returns the file with one line (from 1) replaced.
func (f *file) withLine(n int, text string) string {
	var b strings.Builder
	for i, line := range f.lines {
		if i+1 == n {
			b.WriteString(text)
		} else {
			b.WriteString(string(line))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// head returns the first n lines.
func (f *file) head(n int) string {
	var b strings.Builder
	for _, line := range f.lines[:n] {
		b.WriteString(string(line))
		b.WriteByte('\n')
	}
	return b.String()
}

// yamlError returns the line and message of the library's error for text; line 0 if it parses.
func yamlError(text string) (line int, msg string) {
	_, err := decodeNode(yaml.NewDecoder(strings.NewReader(text)))
	if err == nil {
		return 0, ""
	}
	m := yamlLine.FindStringSubmatch(err.Error())
	if m == nil {
		return 1, err.Error()
	}
	line, _ = strconv.Atoi(m[1])
	return max(line, 1), m[2]
}

// yamlQuote writes text as a YAML value in quotes.
func yamlQuote(text string) string {
	if !strings.Contains(text, "'") {
		return "'" + text + "'"
	}
	return strconv.Quote(text)
}

// balanced reports whether an expression closes every bracket and quote it opens.
func balanced(expression string) bool {
	depth := 0
	var q quoting
	for _, r := range expression {
		switch {
		case q.next(r):
		case r == '(' || r == '[' || r == '{':
			depth++
		case r == ')' || r == ']' || r == '}':
			depth--
		}
	}
	return depth <= 0 && q.open == 0
}
