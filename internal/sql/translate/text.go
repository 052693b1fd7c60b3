package translate

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A Text is an expression or another setting of an operator, with the SQL that it comes from.
type Text struct {
	Code string
	// Shown is Code as a pipeline file would have it, with variables unexpanded. It is empty if there are none.
	Shown string
	// Derived is set if Code was computed from a variable in a way that Shown cannot express.
	Derived bool
	// Origins lists parts of Code, each before those that contain it.
	Origins []Origin
}

// An Origin ties the runes [From, To) of a Text's code to their SQL.
type Origin struct {
	From, To int
	SQL      syntax.Span
}

// Wrap returns the text between two pieces of code.
func (t Text) Wrap(before, after string) Text {
	return Join([]Text{{Code: before}, t, {Code: after}}, "")
}

// Join returns the texts with sep between them.
func Join(texts []Text, sep string) Text {
	var out Text
	var code, shown strings.Builder
	variables := slices.ContainsFunc(texts, func(t Text) bool { return t.Shown != "" })
	runes := 0
	for i, t := range texts {
		if i > 0 {
			code.WriteString(sep)
			shown.WriteString(sep)
			runes += utf8.RuneCountInString(sep)
		}
		for _, o := range t.Origins {
			out.Origins = append(out.Origins, Origin{o.From + runes, o.To + runes, o.SQL})
		}
		code.WriteString(t.Code)
		shown.WriteString(cmp.Or(t.Shown, t.Code))
		runes += utf8.RuneCountInString(t.Code)
		out.Derived = out.Derived || t.Derived
	}
	out.Code = code.String()
	if variables {
		out.Shown = shown.String()
	}
	return out
}

// from returns the text with an origin for all of it.
func (t Text) from(at syntax.Span) Text {
	t.Origins = append(slices.Clip(t.Origins), Origin{To: utf8.RuneCountInString(t.Code), SQL: at})
	return t
}

var (
	identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	keywords   = strings.Fields("and or not in matches contains startsWith endsWith let if else true false nil where")
)

func isIdentifier(name string) bool {
	return identifier.MatchString(name) && !slices.Contains(keywords, name)
}

// Name returns the code that reads a top-level column or object.
func Name(column string) string {
	if isIdentifier(column) {
		return column
	}
	return "$env[" + quote(column) + "]"
}

// quote returns a string literal in which a pipeline file finds no variable.
func quote(s string) string { return strings.ReplaceAll(strconv.Quote(s), "${", `$\u007b`) }
