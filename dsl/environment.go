package dsl

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/spec"
)

// variableForm finds ${NAME}, ${NAME:default} and the escape ${{NAME}}. Anything
// else after a $ is text: "${1}" belongs to a regular expression.
var variableForm = regexp.MustCompile(`\$\{\{([A-Za-z_][A-Za-z0-9_]*(?::[^{}]*)?)\}\}|\$\{([A-Za-z_][A-Za-z0-9_]*)(:[^{}]*)?\}`)

// ownSecret matches the variables that hold Millrace's own credentials. A pipeline could write
// them to a topic or file, so they are never substituted.
var ownSecret = regexp.MustCompile(`^MILLRACE_(.*_)?(PASSWORD|SECRET|TOKEN|KEY)$`)

// variable is one ${NAME} in a scalar, with its value.
type variable struct {
	name     string // "" for the escape ${{NAME}}
	from, to int    // byte range in the scalar's source
	value    string
	set      bool // the value is the environment's, not a default
}

// substitute expands environment variables in a scalar. It runs after parsing, so a value is
// never read as YAML: it cannot add keys and needs no quoting.
func (f *file) substitute(t *tree) {
	if !strings.Contains(t.text, "${") {
		return
	}
	size := len(t.text)
	for _, m := range variableForm.FindAllStringSubmatchIndex(t.text, -1) {
		v := variable{from: m[0], to: m[1]}
		if m[2] >= 0 { // the escape keeps one pair of braces
			v.value = "${" + t.text[m[2]:m[3]] + "}"
		} else {
			v.name = t.text[m[4]:m[5]]
			v.value, v.set = f.variable(t, m)
			f.variables = append(f.variables, v.name)
		}
		if t.bad && f.count > maxErrors { // the position of each further error would cost a scan of the text
			return
		}
		t.variables = append(t.variables, v)
		if size += len(v.value); size > maxFileBytes {
			t.bad = true
			f.errorf(t.pos, "too-large", "this value exceeds %d bytes after expanding environment variables", maxFileBytes)
			return
		}
	}
	t.source, t.sourceAt = t.text, t.locate
	t.fill(func(v variable) string { return v.value })
	f.conceal(t)
}

// fill rebuilds the scalar's text, replacing each variable v with write(v).
func (t *tree) fill(write func(variable) string) {
	s := substitution{old: t.source}
	for _, v := range t.variables {
		s.keep(v.from)
		s.replace(v.to, write(v))
	}
	s.keep(len(t.source))
	parts, at := s.parts, t.sourceAt
	t.text = s.text.String()
	t.locate = func(offset int) spec.Pos { return at(original(parts, offset)) }
}

// variable returns the value of match m in t and whether it came from the environment.
func (f *file) variable(t *tree, m []int) (string, bool) {
	name := t.text[m[4]:m[5]]
	value, ok := f.getenv(name)
	path, inFile := f.getenv(name + fileSuffix)
	var msg, hint string
	switch {
	case ownSecret.MatchString(name):
		msg, hint = "%s is a Millrace secret and is not available to pipelines", "use a variable with another name"
	case ok && !utf8.ValidString(value):
		msg = "the value of the environment variable %s is not UTF-8"
	case ok:
		return value, true
	case m[6] >= 0:
		return t.text[m[6]+1 : m[7]], false
	case inFile:
		value, err := f.files.open(name, path)
		if err == nil {
			return value, true
		}
		msg, hint = "%s"+fileSuffix+" names no usable file", err.Error()
	default:
		msg = "the environment variable %s is not set"
		hint = "set it, name a file with its value in " + name + fileSuffix + ", give a default as ${" + name + ":default}, or write ${{" + name + "}} for the literal text"
		if f.usedAt != nil {
			hint = "give it in $with, " + hint
		}
	}
	t.bad = true
	f.errorf(t.locate(utf8.RuneCountInString(t.text[:m[0]])), "environment", msg, name).Hint = hint
	return "", false
}

// fileSuffix turns the name of a variable into that of the one which names a file with its value.
const fileSuffix = "_FILE"

// substitution builds a scalar's new text from its old one, left to right, and
// remembers which part came from where.
type substitution struct {
	old   string
	done  int // bytes of old consumed
	runes int // the same in runes
	text  strings.Builder
	size  int // runes in text
	parts []part
}

// part maps the new text from rune offset to onward to the old text at offset from. In a fixed
// part, every rune maps to from itself.
type part struct {
	to, from int
	fixed    bool
}

// keep copies the old text up to a byte offset.
func (s *substitution) keep(end int) {
	if s.done == end {
		return
	}
	kept := s.old[s.done:end]
	s.parts = append(s.parts, part{to: s.size, from: s.runes})
	s.text.WriteString(kept)
	n := utf8.RuneCountInString(kept)
	s.done = end
	s.runes += n
	s.size += n
}

// replace writes value for the old text up to a byte offset.
func (s *substitution) replace(end int, value string) {
	s.parts = append(s.parts, part{to: s.size, from: s.runes, fixed: true})
	s.text.WriteString(value)
	s.size += utf8.RuneCountInString(value)
	s.runes += utf8.RuneCountInString(s.old[s.done:end])
	s.done = end
}

// original maps an offset in the new text to one in the old text.
func original(parts []part, offset int) int {
	from := offset
	for _, p := range parts {
		if p.to > offset {
			break
		}
		from = p.from
		if !p.fixed {
			from += offset - p.to
		}
	}
	return from
}
