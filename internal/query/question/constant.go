package question

import (
	"regexp"

	"github.com/millrace/millrace/internal/expr"
)

// A habit from SQL can give a valid expression that reads no column: "city" is text here, and 1 is no position in by.
// The answer would be wrong without a sign of it.

var (
	quotedText     = regexp.MustCompile("[\"`]([^\"`]+)[\"`]")
	quotedArgument = regexp.MustCompile(`^\w+\(\s*["'\x60]([^"'\x60]+)["'\x60]\s*\)`)
)

func (p *planner) isConstant(it item) bool {
	program, err := expr.Compile(it.text, p.Schema, expr.Options{Deterministic: true})
	return err == nil && len(program.Columns()) == 0
}

// refuseConstants checks items that group or order rows. A constant with a name of its own is deliberate.
func (p *planner) refuseConstants(items []item) error {
	for _, it := range items {
		if unnamed := it.name == "" || it.name == it.text; unnamed && p.isConstant(it) {
			return it.errorf("this is the same for every row; write the name of a column, without quotes")
		}
	}
	return nil
}

// refuseQuoted returns an error if form finds the name of a column in quotes.
func (p *planner) refuseQuoted(it item, form *regexp.Regexp) error {
	for _, m := range form.FindAllStringSubmatch(it.text, -1) {
		if p.Schema.Index(m[1]) >= 0 {
			return it.errorf("in quotes, %s is text; for the column, write %s", m[1], expression(p.Schema, m[1]))
		}
	}
	return nil
}
