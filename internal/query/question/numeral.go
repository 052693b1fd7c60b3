package question

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A spreadsheet can name its columns 2025 or 2026-01-02. In an expression, those are a number and a subtraction.

var (
	numeralName      = regexp.MustCompile(`^\d([-+*/. \d]*\d)?$`)
	inQuotes         = regexp.MustCompile(`"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\x60[^\x60]*\x60`)
	constantArgument = regexp.MustCompile(`\w\([-+*/.\d\s]+[,)]`)
	rowCount         = regexp.MustCompile(`\b(sum|count)\(\s*1\s*\)`)
)

// checkNumerals refuses such a name where it can hardly mean a number, and notes it elsewhere, as in x > 2025.
func (p *planner) checkNumerals(items ...item) error {
	for _, it := range items {
		if it.whole == "" {
			continue
		}
		for _, name := range p.numeralsIn(it.text) {
			arguments := constantArgument.FindAllString(rowCount.ReplaceAllString(it.text, ""), -1)
			_, err := strconv.ParseFloat(name, 64)
			advice := numeralAdvice(name, expression(p.Schema, name))
			if err != nil || p.isConstant(it) || slices.Contains(p.numeralsIn(strings.Join(arguments, " ")), name) {
				before, _, _ := strings.Cut(it.text, name)
				it.at += utf8.RuneCountInString(before)
				return it.errorf("%s", advice)
			}
			p.chain.Notes = append(p.chain.Notes, advice)
		}
	}
	return nil
}

// noteNumerals is for SQL, in which such a name means what it does in PostgreSQL.
func (p *planner) noteNumerals() error {
	for _, name := range p.numeralsIn(p.q.SQL) {
		p.chain.Notes = append(p.chain.Notes, numeralAdvice(name, strconv.Quote(name)))
	}
	return nil
}

// numeralsIn returns the names that text has outside quotes, other than within a longer name or number.
func (p *planner) numeralsIn(text string) (found []string) {
	names := slices.DeleteFunc(slices.Clone(p.Schema.Names()), func(name string) bool {
		return !strings.Contains(text, name) || !numeralName.MatchString(name)
	})
	slices.SortStableFunc(names, func(a, b string) int { return len(b) - len(a) })
	text = inQuotes.ReplaceAllString(text, " ")
	for _, name := range names {
		alone := regexp.MustCompile(`(^|[^\pL\d_.])` + regexp.QuoteMeta(name) + `($|[^\pL\d_.])`)
		if alone.MatchString(text) {
			found = append(found, name)
			text = alone.ReplaceAllString(text, " ")
		}
	}
	return found
}

func numeralAdvice(name, spelling string) string {
	return fmt.Sprintf("in an expression, %s is taken for a number; for the column, write %s", name, spelling)
}
