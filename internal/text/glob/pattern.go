// Package glob is the language of patterns for local files and for the objects of a store.
//
//	?             one character of a name
//	*             any part of a name
//	[a-c] [!a-c]  one character that is in a set, or is not; [^a-c] is the same as [!a-c]
//	**            any text, across folders; **/ also matches no folder at all
//	*/            at the end, everything in those folders
//
// Hidden names match like any other, since each source has its own rule for them.
package glob

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"
)

var errSet = errors.New("it has a [ that begins no valid set such as [a-z]; write [[] for the character itself")

// Pattern selects keys, which are paths with / between folders. It is safe for concurrent use.
type Pattern struct {
	// Prefix begins every key that matches.
	Prefix string
	// Depth is the number of folders between the one that Prefix ends in and a match; -1 for any.
	Depth int

	text string
	keys *regexp.Regexp // of what follows Prefix
	// levels has the names at each level below Folder, down to the first **. They keep Walk out of other folders.
	levels []*regexp.Regexp
}

// HasWildcard reports whether text may be a pattern.
func HasWildcard(text string) bool { return strings.ContainsAny(text, "*?[") }

// Escape returns the text of a pattern in which every character of key stands for itself.
func Escape(key string) string {
	return strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `[\\]`).Replace(key)
}

// Literal returns the pattern of one key, and of everything in the folder of that name.
func Literal(key string) *Pattern {
	p := &Pattern{Prefix: key, Depth: -1, text: key, keys: regexp.MustCompile(whole(`.+`))}
	if name := key[len(p.Folder()):]; name != "" {
		p.keys = regexp.MustCompile(whole(`(/.+)?`))
		p.levels = append(p.levels, regexp.MustCompile(whole(quote(name))))
	}
	p.levels = append(p.levels, regexp.MustCompile(""))
	return p
}

// Parse reads a pattern of a store's keys, in which a backslash is an ordinary character.
func Parse(text string) (*Pattern, error) { return parser{rest: text}.parse() }

// ParsePath reads a pattern of local files, whose keys are clean paths. A backslash escapes the next character,
// except on Windows.
func ParsePath(path string) (*Pattern, error) {
	text := filepath.ToSlash(filepath.Clean(path))
	if strings.HasSuffix(filepath.ToSlash(path), "/") {
		text = strings.TrimSuffix(text, "/") + "/"
	}
	return parser{rest: text, escapes: HasWildcard(text)}.parse()
}

// Match reports whether the pattern selects a key.
func (p *Pattern) Match(key string) bool {
	rest, ok := strings.CutPrefix(key, p.Prefix)
	return ok && !strings.HasSuffix(key, "/") && p.keys.MatchString(rest)
}

// Folder returns the innermost folder that holds all matches. It is empty or ends with a slash.
func (p *Pattern) Folder() string { return p.Prefix[:strings.LastIndexByte(p.Prefix, '/')+1] }

// IsLiteral reports whether the pattern is a plain key.
func (p *Pattern) IsLiteral() bool { return p.text == p.Prefix }

// String returns the text of the pattern.
func (p *Pattern) String() string { return p.text }

// parser translates a pattern into regular expressions.
type parser struct {
	rest    string
	escapes bool
}

func (r parser) parse() (_ *Pattern, err error) {
	if !HasWildcard(r.rest) {
		return Literal(r.rest), nil
	}
	p := &Pattern{text: r.rest}
	if strings.HasSuffix(r.rest, "/") {
		r.rest += "**"
	}
	for r.rest != "" && !HasWildcard(r.rest[:1]) {
		p.Prefix += r.character()
	}
	var keys strings.Builder
	levels := []string{quote(p.Prefix[len(p.Folder()):])}
	for r.rest != "" {
		crosses := strings.HasPrefix(r.rest, "**")
		part, err := r.element()
		if err != nil {
			return nil, err
		}
		keys.WriteString(part)
		switch {
		case p.Depth < 0:
		case crosses:
			levels[p.Depth] += `.*`
			p.Depth = -1
		case part == "/":
			levels = append(levels, "")
			p.Depth++
		default:
			levels[p.Depth] += part
		}
	}
	if p.keys, err = regexp.Compile(whole(keys.String())); err != nil {
		return nil, errSet
	}
	for _, level := range levels {
		names, err := regexp.Compile(whole(level))
		if err != nil {
			return nil, err
		}
		p.levels = append(p.levels, names)
	}
	return p, nil
}

// element consumes a wildcard or a character, and returns its expression.
func (r *parser) element() (string, error) {
	switch {
	case r.accept("**/"):
		return `(.*/)?`, nil
	case r.accept("**"):
		return `.*`, nil
	case r.accept("*"):
		return `[^/]*`, nil
	case r.accept("?"):
		return `[^/]`, nil
	case r.accept("[!"), r.accept("[^"):
		members, err := r.members()
		return `[^/` + members + `]`, err
	case r.accept("[]"):
		return "", errSet
	case r.accept("["):
		members, err := r.members()
		return `[` + members + `]`, err
	}
	return quote(r.character()), nil
}

// members consumes the rest of a set.
func (r *parser) members() (string, error) {
	var set strings.Builder
	for !r.accept("]") {
		switch {
		case r.rest == "":
			return "", errSet
		case set.Len() > 0 && r.accept("-"):
			set.WriteByte('-')
		default:
			set.WriteString(strings.ReplaceAll(quote(r.character()), "-", `\-`))
		}
	}
	return set.String(), nil
}

// character consumes one character, with the backslash that escapes it.
func (r *parser) character() string {
	if r.escapes && len(r.rest) > 1 {
		r.accept(`\`)
	}
	_, n := utf8.DecodeRuneInString(r.rest)
	c := r.rest[:n]
	r.rest = r.rest[n:]
	return c
}

func (r *parser) accept(text string) (ok bool) {
	r.rest, ok = strings.CutPrefix(r.rest, text)
	return ok
}

// quote escapes text. To an expression, each byte that is not UTF-8 reads as U+FFFD.
func quote(text string) string { return regexp.QuoteMeta(string([]rune(text))) }

func whole(expression string) string { return `(?s)^` + expression + `$` }
