package question

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Use is what a query does with a column.
type Use uint8

// A column can have several uses.
const (
	Grouped  Use = 1 << iota // its values are told apart
	Sorted                   // it orders the answer
	Matched                  // it is tested for being equal to what may be text
	Computed                 // anything else
	Numeric                  // with Computed: it is taken for a quantity, even if written as 007
	Shown                    // the answer has it
)

// Visible reports whether the answer has the column's values, or tells them apart.
func (u Use) Visible() bool { return u&(Shown|Grouped) != 0 }

// OnlyQuantity reports whether the query needs the column as a number, and not as it is written.
func (u Use) OnlyQuantity() bool { return u&Numeric != 0 && !u.Visible() && u&Matched == 0 }

// operand matches a column in an expression.
const operand = `(\$env\["[^"]*"\]|[\pL_][\pL\d_.]*)`

// mildUses match the parts of expressions that need no more than a column's text.
var mildUses = []struct {
	form *regexp.Regexp
	use  Use
}{
	{regexp.MustCompile(`\bcount\(\s*` + operand + `\s*\)`), 0},
	{regexp.MustCompile(`\b(?:count_distinct|string)\(\s*` + operand + `\s*\)`), Grouped},
	{regexp.MustCompile(operand + `\s*[=!]=\s*nil\b`), 0},
	{regexp.MustCompile(operand + `(?:\s*[=!]=|\s+(?:not\s+)?in\s*\[)\s*["']`), Matched},
}

// NumericCalls are the functions that make a column Numeric.
var NumericCalls = []string{"sum", "avg", "mean", "min", "max", "median", "percentile", "stddev", "variance", "abs", "round"}

var numericUse = regexp.MustCompile(`(\b(` + strings.Join(NumericCalls, "|") + `)\(|[*/%]| - |\b\d+\s*([<>]=?|\+))\s*` + operand +
	`|` + operand + `\s*(([*/%]|- )\s*` + operand + `|([<>]=?|[-+*/%])\s*-?\d)`)

var onlyOperand = regexp.MustCompile(`^` + operand + `$`)

// UseOf returns the uses of a column, by the last name of its path. It goes by the query's text, since the column's
// decoder depends on the result. In doubt a column is Computed.
func (q Query) UseOf(name string) Use {
	if strings.Contains(name, ",") && q.Mentions(name) { // lists cannot be split without the schema
		return Computed
	}
	use := useIn(q.Where, name, Computed) | useIn(q.Time, name, Computed)
	if hasName(q.Match, name) { // it takes a value as a group shows it
		use |= Grouped
	}
	names := []string{name} // and those that by and select give it
	scan := func(items []item, alone Use) {
		for _, it := range items {
			if !slices.Contains(names, it.text) {
				it.cutName(computedName)
			}
			for _, known := range names {
				use |= useIn(it.text, known, alone)
				if it.name != "" && isOnly(it.text, known) && !slices.Contains(names, it.name) {
					names = append(names, it.name)
				}
			}
		}
	}
	scan(split("by", q.By, nil), Grouped)
	scan(append(split("compute", q.Compute, nil), single("having", q.Having)), Computed)
	selected := Shown
	if q.Groups() { // the name is that of a key or a result
		selected = 0
	}
	scan(split("select", q.Select, nil), selected)
	order := split("order", q.Order, nil)
	for i, it := range order {
		order[i].text = direction.ReplaceAllString(it.text, "")
		if _, err := strconv.Atoi(order[i].text); err == nil { // a position
			use |= Sorted
		}
	}
	scan(order, Sorted)
	return use
}

// useIn returns the uses of a column in an expression. alone is its use if it is the whole expression.
func useIn(text, name string, alone Use) (use Use) {
	switch {
	case !hasName(text, name):
		return 0
	case isOnly(text, name):
		return alone
	}
	if hasName(strings.Join(numericUse.FindAllString(text, -1), " "), name) {
		use = Numeric
	}
	for _, mild := range mildUses {
		text = mild.form.ReplaceAllStringFunc(text, func(part string) string {
			if hasName(part, name) {
				use |= mild.use
			}
			return " "
		})
	}
	if hasName(text, name) {
		use |= Computed
	}
	return use
}

func hasName(text, name string) bool {
	return containsWord(text, name) || containsWord(text, strconv.Quote(name))
}

func isOnly(text, name string) bool {
	return text == name || text == strconv.Quote(name) || onlyOperand.MatchString(text) && hasName(text, name)
}

// UsesWhole reports whether the query names an object other than to take a member of it.
func (q Query) UsesWhole(object string) bool {
	return slices.ContainsFunc(q.expressions(), func(text string) bool {
		return containsWord(strings.ReplaceAll(text, object+".", "_"), object)
	})
}

// Inspects reports whether the query may do more with an object than show it or take a member.
func (q Query) Inspects(object string) bool {
	selected := split("select", q.Select, nil)
	q.Select = nil
	for _, it := range selected {
		it.cutName(computedName)
		if !isOnly(it.text, object) {
			q.Select = append(q.Select, it.text)
		}
	}
	members := strings.NewReplacer(object+".", object+"_.", object+"?.", object+"_.", object+"[", object+"_[")
	return slices.ContainsFunc(q.expressions(), func(text string) bool { return hasName(members.Replace(text), object) })
}
