package lake

import (
	"errors"
	"regexp"
	"strings"
)

// Pattern selects objects by their keys.
type Pattern struct {
	// Prefix begins every key that matches.
	Prefix string
	// Depth is the number of folders between the one that Prefix ends in and an object; -1 for any.
	Depth int

	text string
	keys *regexp.Regexp
}

// Literal returns the pattern of one object, or of all in the folder of that name.
func Literal(key string) *Pattern {
	rest := `(/.+)?`
	if key == "" || strings.HasSuffix(key, "/") {
		rest = `.+`
	}
	return &Pattern{Prefix: key, Depth: -1, text: key, keys: regexp.MustCompile(`(?s)^` + quote(key) + rest + `$`)}
}

// ParsePattern reads a pattern. *, ? and [ ] match within a name, and ** across folders. A pattern that
// ends with / matches everything in those folders.
func ParsePattern(text string) (*Pattern, error) {
	wild := strings.IndexAny(text, "*?[")
	if wild < 0 {
		return Literal(text), nil
	}
	p := &Pattern{Prefix: text[:wild], Depth: strings.Count(text[wild:], "/"), text: text}
	rest := text[wild:]
	if strings.HasSuffix(rest, "/") {
		rest += "**"
	}
	if strings.Contains(rest, "**") {
		p.Depth = -1
	}
	expression := `(?s)^` + quote(p.Prefix)
	for rest != "" {
		part, n := translate(rest)
		expression, rest = expression+part, rest[n:]
	}
	var err error
	if p.keys, err = regexp.Compile(expression + `$`); err != nil {
		return nil, errors.New("it has a [ that begins no valid set such as [a-z]; write [[] for the character itself")
	}
	return p, nil
}

// translate returns the regular expression of the first element of a pattern, and that element's length.
func translate(text string) (expression string, n int) {
	switch {
	case strings.HasPrefix(text, "**/"):
		return `(.*/)?`, 3
	case strings.HasPrefix(text, "**"):
		return `.*`, 2
	case text[0] == '*':
		return `[^/]*`, 1
	case text[0] == '?':
		return `[^/]`, 1
	case text[0] == '[':
		set, _, closed := strings.Cut(text[1:], "]")
		if !closed || set == "" {
			return `(`, len(text) // invalid
		}
		if set[0] == '!' || set[0] == '^' {
			return `[^/` + quote(set[1:]) + `]`, len(set) + 2
		}
		return `[` + quote(set) + `]`, len(set) + 2
	}
	if n = strings.IndexAny(text, "*?["); n < 0 {
		n = len(text)
	}
	return quote(text[:n]), n
}

// quote escapes text. To an expression, each byte that is not UTF-8 reads as U+FFFD.
func quote(text string) string { return regexp.QuoteMeta(string([]rune(text))) }

// Match reports whether an object is selected. Hidden names are not, unless the pattern spells their start.
func (p *Pattern) Match(key string) bool {
	if !strings.HasPrefix(key, p.Prefix) || strings.HasSuffix(key, "/") || !p.keys.MatchString(key) {
		return false
	}
	for i := len(p.Prefix); i < len(key); i++ {
		if (i == 0 || key[i-1] == '/') && isHidden(key[i:]) {
			return false
		}
	}
	return true
}

// withExtension returns the text of a pattern that matches only those of the objects whose names end so.
func (p *Pattern) withExtension(extension string) (text string, ok bool) {
	escape := strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]").Replace
	switch {
	case extension == "":
		return "", false
	case p.text == "":
		text = "**"
	case p.text == p.Prefix:
		text = escape(strings.TrimSuffix(p.text, "/")) + "/**"
	case strings.HasSuffix(p.text, "/"):
		text = p.text + "**"
	default:
		text = p.text
	}
	return text + escape(extension), strings.HasSuffix(text, "*")
}

// spelled returns the length of the folders of a matching key that the pattern names without a wildcard.
func (p *Pattern) spelled(key string) int {
	if p.text == p.Prefix && p.Prefix != "" && strings.HasPrefix(key, p.Prefix+"/") {
		return len(p.Prefix) + 1
	}
	return strings.LastIndexByte(p.Prefix, '/') + 1
}

// isHidden reports whether a path begins with what writers name their side files, such as _SUCCESS.
func isHidden(path string) bool {
	name, _, _ := strings.Cut(path, "/")
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") && !strings.Contains(name, "=")
}
