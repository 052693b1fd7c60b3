// Package yamltext writes users' text into a pipeline file so that it stays text: YAML reads it back unchanged, and no
// environment variable is substituted in it. An encoder of YAML would know neither the variables nor our comments.
package yamltext

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var (
	plainText = regexp.MustCompile(`^(\.{0,2}/|[\pL_])[\pL\d_./-]*$`)
	yamlWord  = regexp.MustCompile(`(?i)^(null|true|false|yes|no|on|off)$`)
	variable  = regexp.MustCompile(`\$(\{[A-Za-z_]\w*(?::[^{}]*)?\})`)
)

// Key returns text as a key of a YAML mapping.
func Key(text string) string {
	if plainText.MatchString(text) && !yamlWord.MatchString(text) {
		return text
	}
	return strconv.Quote(text) // YAML has all of Go's escapes
}

// Scalar returns text as a YAML value in which no environment variable is substituted.
func Scalar(text string) string {
	parts := strings.Split(text, "${{")
	for i, part := range parts {
		parts[i] = variable.ReplaceAllString(part, "$${$1}")
	}
	// The escape has no escape of its own, so its dollar sign comes from a default.
	return Key(strings.Join(parts, "${MILLRACE_DOLLAR:$}{{"))
}

// Expression returns an expression as a YAML value in which no variable is substituted. It keeps backslashes as
// they are if it can.
func Expression(text string) string {
	if strings.Contains(text, "${") || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return Scalar(text)
	}
	if !plainText.MatchString(text[:min(len(text), 1)]) || yamlWord.MatchString(text) || strings.Contains(text+" ", ": ") || strings.Contains(text, " #") {
		return "'" + strings.ReplaceAll(text, "'", "''") + "'"
	}
	return text
}

// Indent moves every line of text to the right.
func Indent(text string, spaces int) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.Repeat(" ", spaces) + line)
	}
	return b.String()
}
