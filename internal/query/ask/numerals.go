package ask

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// This file is about text that consists of numbers, such as the months 01 to 12. A condition such as month > 6
// converts its own operand, so that the column stays text.

// comparedWithNumber matches a column and its comparison with a number, or else a string, which hides its content.
var comparedWithNumber = regexp.MustCompile(`(\$env\["[^"]*"\]|[\pL_][\pL\d_.]*)(\s*[<>]=?\s*-?\d)|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|` + "`[^`]*`")

// numerals returns the columns for which keepsAsText holds.
func (p *Plan) numerals() []*infer.Column {
	if p.source == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.source.Columns), func(c *infer.Column) bool { return !p.keepsAsText(c) })
}

// withConversions returns the query with those conversions in its where.
func (p *Plan) withConversions() Query {
	q := p.q
	for _, c := range p.numerals() {
		q.Where = comparedWithNumber.ReplaceAllStringFunc(q.Where, func(text string) string {
			if m := comparedWithNumber.FindStringSubmatch(text); m[1] == c.Ref() {
				return "float(" + m[1] + ")" + m[2]
			}
			return text
		})
	}
	return q
}

// castNumerals adds those conversions to the statement. They do no harm if a later guess finds numbers.
func (p *Plan) castNumerals() {
	for _, c := range p.numerals() {
		for _, e := range p.sql.compared {
			if useName(e) == strings.ToLower(c.Path[len(c.Path)-1]) {
				*e = syntax.Expr{Span: e.Span, Kind: syntax.Cast, Type: syntax.Type{Name: "float8"}, Args: []*syntax.Expr{new(*e)}}
			}
		}
	}
}

// labelNotes names the columns that could hold either numbers or labels, where that matters to the answer.
func (p *Plan) labelNotes() (notes []string) {
	for _, c := range p.source.Columns {
		if !p.source.Guessed() || !p.reads(c) || p.setsType(c) {
			continue
		}
		use := p.useOf(c)
		switch {
		case p.keepsAsText(c):
			if use&question.Numeric != 0 || !c.Digits {
				notes = append(notes, p.whyText(c))
			}
		case use.Visible() || p.source.Numerals(c):
			if v := c.Respelled(); v != "" {
				notes = append(notes, fmt.Sprintf("%s is read as a number, so values such as %.40q can change or merge; to keep them as written, add %s",
					c.Name(), v, p.spellTypes(c.Name()+": "+p.anyValue())))
			}
		}
	}
	return notes
}

// keepsAsText reports whether the guess gives a query text or json for a column whose values are all numbers.
func (p *Plan) keepsAsText(c *infer.Column) bool {
	s := p.source
	return s.Guessed() && !p.setsType(c) && s.Numerals(c) && s.TypeFor(c, p.useOf(c)) == s.TypeFor(c, question.Grouped)
}

func (p *Plan) whyText(c *infer.Column) string {
	conversion := "float(…)"
	if p.sql != nil {
		conversion = "::float8"
	}
	return fmt.Sprintf("%s is kept as written, because its values would change as numbers; to compute with them, use %s, or add %s",
		c.Name(), conversion, p.spellTypes(c.Name()+": float64"))
}

// anyValue returns the type that holds any value of the source.
func (p *Plan) anyValue() string {
	if p.source.Format == "json" || p.source.Format == "debezium" {
		return "json"
	}
	return "string"
}
