package translate

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/expr"
)

func (t *translator) like(args []term) term {
	pattern, fixed := known[string](t, args[1])
	escape := `\`
	if len(args) == 3 && fixed {
		escape, fixed = known[string](t, args[2])
	}
	general := func() term { return t.build("like("+placeholders(1, len(args), ", ")+")", args...) }
	if !fixed {
		return general()
	}
	pieces, expression := t.readLike(args[1], pattern, escape)
	x := args[0]
	switch {
	case len(pieces) == 1:
		return t.infix("==", x, text(pieces[0]))
	case len(pieces) == 2 && pieces[1] == "":
		return t.infix("startsWith", x, text(pieces[0]))
	case len(pieces) == 2 && pieces[0] == "":
		return t.infix("endsWith", x, text(pieces[1]))
	case len(pieces) == 3 && pieces[0] == "" && pieces[2] == "":
		return t.infix("contains", x, text(pieces[1]))
	case len(expression) <= expr.MaxPatternBytes:
		return t.infix("matches", x, text(expression))
	}
	return general()
}

// readLike returns a pattern as a regular expression, and the pieces between its % unless it has a _.
func (t *translator) readLike(at term, pattern, escape string) (pieces []string, expression string) {
	pieces = []string{""}
	parts := []string{"^"}
	for c, escaped := range t.characters(at, pattern, escape) {
		switch {
		case c == "%" && !escaped:
			pieces, parts = append(pieces, ""), append(parts, ".*")
		case c == "_" && !escaped:
			parts = append(parts, ".")
		default:
			pieces[len(pieces)-1] += c
			parts = append(parts, regexp.QuoteMeta(c))
		}
	}
	if slices.Contains(parts, ".") {
		pieces = nil
	}
	return pieces, "(?s)" + strings.TrimSuffix(strings.TrimPrefix(strings.Join(parts, "")+"$", "^.*"), ".*$")
}

// characters yields those of a pattern, and whether each came after the escape character.
func (t *translator) characters(at term, pattern, escape string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		if len(pattern) > expr.MaxSourceBytes {
			t.tooLarge()
			return
		}
		escaped := false
		for c := range strings.SplitSeq(pattern, "") {
			escapes := c == escape && !escaped
			if !escapes && !yield(c, escaped) {
				return
			}
			escaped = escapes
		}
		switch {
		case escaped:
			t.refuse(at.at, "bad-argument", "double it to match the character itself", "%s ends with the escape character", t.source(at))
		case utf8.RuneCountInString(escape) > 1:
			t.refuse(t.at, "bad-argument", "", "ESCAPE takes one character")
		}
	}
}

func (t *translator) likeAnyCase(args []term) term {
	if len(args) == 3 {
		if escape := required[string](t, args[2]); strings.ToLower(escape) != strings.ToUpper(escape) {
			return t.unsupported(args[2].at, "a letter as the escape of ILIKE", "choose a symbol such as '!'")
		}
	}
	for i, x := range args[:2] {
		args[i] = t.build("lower($1)", x)
	}
	return t.like(args)
}

func (t *translator) similar(args []term) term {
	args = append(args, text(`\`))
	var out strings.Builder
	brackets := 0
	for c, escaped := range t.characters(args[1], required[string](t, args[1]), required[string](t, args[2])) {
		switch {
		case escaped && c == `"`: // marks a part for substring
			continue
		case escaped || c == `\` || brackets == 0 && strings.Contains(".^$", c):
			c = `\` + c
		case c == "[":
			brackets++
		case c == "]" && brackets > 0:
			brackets--
		case c == "%" && brackets == 0:
			c = ".*"
		case c == "_" && brackets == 0:
			c = "."
		}
		out.WriteString(c)
	}
	pattern := text("^(?:" + out.String() + ")$")
	pattern.at = args[1].at
	return t.matches([]term{args[0], pattern})
}

// A regex is a constant regular expression with its flags applied.
type regex struct {
	term
	groups int
	global bool
}

// regexEscapes respells those escapes of PostgreSQL that mean something else in RE2.
var regexEscapes = strings.NewReplacer(`\\`, `\\`, `\y`, `\b`, `\Y`, `\B`, `\Z`, `\z`, `\b`, `\x08`, `\B`, `\\`)

// regex reads a pattern, and its flags if there are any.
func (t *translator) regex(pattern term, flags []term) (r regex) {
	letters, lines := "", "s"
	for _, flag := range required[string](t, append(slices.Clip(flags), text(""))[0]) {
		switch flag {
		case 'g':
			r.global = true
		case 'i':
			letters = "i"
		case 'c':
			letters = ""
		case 'w':
			lines = "ms"
		default:
			t.unsupported(flags[0].at, "a flag in "+t.source(flags[0]), "the flags are g, i, c and w")
		}
	}
	written, isLiteral := pattern.value.(string)
	if !isLiteral || regexEscapes.Replace(written) != written {
		written = regexEscapes.Replace(required[string](t, pattern))
		pattern.Shown = ""
	}
	prefix := "(?" + letters + lines + ")"
	compiled, err := regexp.Compile(prefix + written)
	if err != nil {
		t.refuse(pattern.at, "bad-argument", `it has no back references and no lookaround; write \y for the edge of a word`, "%s is not a pattern of RE2", t.source(pattern))
		return r
	}
	r.term, r.groups = text(prefix+written), compiled.NumSubexp()
	if pattern.Shown != "" {
		r.Shown = `"` + prefix + pattern.Shown[1:]
	}
	return r
}

func (t *translator) matches(args []term) term {
	if args[1].null {
		return null(booleanType)
	}
	return t.infix("matches", args[0], t.regex(args[1], args[2:]).term)
}

func (t *translator) matchesAnyCase(args []term) term { return t.matches(append(args, text("i"))) }

// withRegex returns the translation by a template of a text and a pattern.
func withRegex(template string) translation {
	return func(t *translator, args []term) term {
		return t.build(template, args[0], t.regex(args[1], args[2:]).term)
	}
}

var replacementPart = regexp.MustCompile(`\\[1-9&\\]|\$`)

func (t *translator) regexReplace(args []term) term {
	r := t.regex(args[1], args[3:])
	with := replacementPart.ReplaceAllStringFunc(required[string](t, args[2]), func(part string) string {
		group, _ := strconv.Atoi(part[1:]) // \& is the whole match
		switch {
		case part == "$":
			return "$$"
		case part == `\\`:
			return `\`
		case group > r.groups:
			return ""
		case !r.global:
			group++
		}
		return fmt.Sprintf("${%d}", group)
	})
	if !r.global { // the first match takes the rest of the text with it
		r.term = text("(" + required[string](t, r.term) + ")((?s).*)")
		with += fmt.Sprintf("${%d}", r.groups+2)
	}
	return t.build("regex_replace($1, $2, $3)", args[0], r.term, text(with))
}

// groupList returns the template of a list with an element for each group, or for the whole match if there is no group.
func (r regex) groupList(element string) string {
	var list []string
	for i := min(1, r.groups); i <= r.groups; i++ {
		list = append(list, fmt.Sprintf(element, i))
	}
	return "[" + strings.Join(list, ", ") + "]"
}

func (t *translator) regexMatch(args []term) term {
	r := t.regex(args[1], args[2:])
	return t.build("$1 matches $2 ? "+r.groupList("regex_extract($1, $2, %d)")+" : nil", args[0], r.term)
}

func (t *translator) regexMatches(args []term) term {
	r := t.regex(args[1], args[2:])
	if !r.global {
		return t.build("$1 == nil ? nil : [$1]", t.regexMatch(args))
	}
	if pattern, _ := r.value.(string); r.groups > 0 && optionalGroup.MatchString(pattern) {
		return t.unsupported(args[1].at, "the flag g with a group that a match can lack", "write (?:...) for the groups, which gives the whole match")
	}
	return t.build("map(regex_extract_all($1, $2, 0), "+r.groupList("regex_extract_all($1, $2, %d)[#index]")+")", args[0], r.term)
}

var optionalGroup = regexp.MustCompile(`\)[?*{]|\|`)

// regexSplit marks the matches with U+0000, which PostgreSQL's text cannot hold.
func (t *translator) regexSplit(args []term) term {
	if pattern, ok := known[string](t, args[1]); ok && pattern == "" {
		return t.build(`split($1, $1 == "" ? "," : "")`, args[0])
	}
	r := t.regex(args[1], args[2:])
	if pattern, _ := r.value.(string); strings.Contains(strings.ToLower(pattern), `\b`) || regexp.MustCompile(pattern).MatchString("") {
		return t.unsupported(args[1].at, "splitting at a pattern that can match no character", "write + for *")
	}
	return t.build(`split(regex_replace($1, $2, "\x00"), "\x00")`, args[0], r.term)
}
