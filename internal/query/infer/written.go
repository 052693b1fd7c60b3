package infer

import (
	"bytes"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// This file keeps a guess from bending the answer of a query:
//
//  1. A column's type depends on its name and on which notations its values have, and not on the query that shows it.
//  2. Codes, labels and integers that a float would round are text. Arithmetic can read them if the answer does not have them.
//  3. The decoder reports each notation that the sample lacks, and that could change the type.

var (
	anyText = columnar.Type{Kind: columnar.String, Nullable: true}
	anyJSON = columnar.Type{Kind: columnar.JSON, Nullable: true}
)

// HasNotations reports whether the source's decoder can watch for what Unseen returns.
func (s *Source) HasNotations() bool { return s.Guessed() && s.Format != "lines" }

// TypeFor returns the type in which a query decodes a column. A use changes it only where the answer cannot show
// that, or where the query asks for times among other text.
func (s *Source) TypeFor(c *Column, use question.Use) columnar.Type {
	return s.typeFor(c, c.seen, use)
}

func (s *Source) typeFor(c *Column, seen notation.Set, use question.Use) columnar.Type {
	switch {
	case c.Digits && use.OnlyQuantity():
		if seen.Has(notation.Long) || !allIntegers(c.Values) {
			return columnar.Type{Kind: columnar.Float64, Nullable: true}
		}
		return columnar.Type{Kind: columnar.Int64, Nullable: true}
	case s.Format == "debezium", use.OnlyQuantity(), use == question.Sorted:
	case c.noRows != nil: // its type is what leaves them out
	case c.strays && use&(question.Computed|question.Sorted|question.Matched) == 0, c.holdsLabels(seen):
		if seen.Has(notation.Bare) {
			return anyJSON
		}
		return anyText
	case s.takesAnyPlaces(c, seen, use):
		return anyJSON
	}
	return c.Type
}

var digits = regexp.MustCompile(`^-?\d+(\.\d+)?$`)

// hasOnlyDigits returns Column.Digits. JSON says itself what is text.
func (s *Source) hasOnlyDigits(c *Column) bool {
	other := func(v string) bool {
		if !code.MatchString(v) { // or it is a phone number
			v = strings.TrimPrefix(v, "+")
		}
		return !digits.MatchString(v) && !isNumber(v) && (s.Format != "csv" || notation.Of([]byte(v)) != notation.Missing)
	}
	return c.Type.Kind == columnar.String && c.seen.Has(notation.Code|notation.Long) && !c.seen.Has(notation.Quoted) && !slices.ContainsFunc(c.Values, other)
}

func (c *Column) isNumeric() bool {
	return c.Type.Kind == columnar.Int64 || c.Type.Kind == columnar.Float64 || c.Type.Kind == columnar.Decimal
}

func (c *Column) isTextual() bool {
	return c.Type.Kind == columnar.String || c.Type.Kind == columnar.JSON
}

// staysText reports whether a column is text, whatever other text it gets.
func (c *Column) staysText() bool {
	return c.Type.Kind == columnar.String && !c.Digits && !c.seen.Within(notation.Quoted|notation.Missing|notation.Words|notation.Integer)
}

func (c *Column) isAmount() bool { return c.Named(moneyWords...) || c.Named(quantityWords...) }

// holdsLabels reports whether a column's numeric type would merge values that differ.
func (c *Column) holdsLabels(seen notation.Set) bool {
	switch {
	case c.Type.Kind == columnar.Float64 && seen.Has(notation.Long):
		return true
	case !c.isNumeric() || c.isAmount():
		return false
	case seen.Has(notation.Bare):
		return seen.Has(notation.Quoted) && !seen.Has(notation.Fractions)
	case seen.Has(notation.Quoted) || c.Named(labelWords...):
		return c.mayHoldLabels(seen) || c.Type.Kind == columnar.Decimal && (seen&notation.Fractions).Several()
	}
	return c.twins && c.mayHoldLabels(seen)
}

// mayHoldLabels reports whether numbers are written as no program prints them: 3.9 and 3.10, or 12 and 1E5.
func (c *Column) mayHoldLabels(seen notation.Set) bool {
	if !c.isNumeric() || c.isAmount() || seen.Has(notation.Bare|notation.Comma) {
		return false
	}
	return seen.Has(notation.Padded) && (seen&notation.Fractions).Several() || seen.Has(notation.Exponent) && !seen.Has(notation.Fractions)
}

// hasTwins returns Column.twins.
func (c *Column) hasTwins() bool {
	if !c.mayHoldLabels(c.seen) {
		return false
	}
	isTwin := c.twinFinder()
	return isTwin != nil && slices.ContainsFunc(c.Values, func(v string) bool { return isTwin([]byte(v)) })
}

// twinFinder returns a function that reports whether a fraction is another spelling of one of c's values.
// It returns nil if none could be.
func (c *Column) twinFinder() func(text []byte) bool {
	lengths := map[string]int{}
	for _, v := range c.Values {
		if short := strings.TrimRight(v, "0"); strings.Contains(short, ".") && digits.MatchString(short) {
			lengths[short] = len(v)
		}
	}
	if len(lengths) == 0 || c.isAmount() {
		return nil
	}
	return func(text []byte) bool {
		length := lengths[string(bytes.TrimRight(text, "0"))]
		return length > 0 && length != len(text)
	}
}

// Numerals reports whether a column is text or json although all its values are numbers.
func (s *Source) Numerals(c *Column) bool {
	return c.Digits || c.isNumeric() && s.TypeFor(c, question.Grouped) != c.Type
}

// beyondFloat matches a number with more than 17 significant digits.
var beyondFloat = regexp.MustCompile(`[1-9]([.,]?\d){16,}[1-9]`)

// Respelled returns a value that may lose its meaning as a number, or "".
func (c *Column) Respelled() string {
	labels := c.Digits || c.holdsLabels(c.seen) || c.mayHoldLabels(c.seen)
	for _, v := range c.Values {
		odd := labels && notation.Of([]byte(v)).Has(notation.Code|notation.Long|notation.Padded|notation.Exponent)
		if odd || c.Type.Kind == columnar.Float64 && beyondFloat.MatchString(v) {
			return v
		}
	}
	return ""
}

// Rank returns the value by which to sort a column that TypeFor has made text. What has none comes last.
func (s *Source) Rank(c *Column) func(text string) float64 {
	plain := strings.NewReplacer(",", "", " ", "", "'", "")
	if s.options["decimal"] == "," {
		plain = strings.NewReplacer(".", "", " ", "", "'", "", ",", ".")
	}
	return func(text string) float64 {
		if c.isTime() {
			if at, err := time.Parse(s.options["time_format"], text); err == nil {
				return float64(at.UnixMicro())
			}
		} else if n, err := strconv.ParseFloat(plain.Replace(text), 64); err == nil {
			return n
		}
		return math.Inf(1)
	}
}

// Unseen returns the notations that could change the result of TypeFor. Other values that would change it do not decode.
func (s *Source) Unseen(c *Column, use question.Use) notation.Set {
	typ := s.TypeFor(c, use)
	switch {
	case c.Type.Kind == columnar.JSON && s.Format != "csv":
		return 0
	case s.Format == "debezium" && typ.Kind == columnar.Int64:
		return ^(c.seen | s.harmless(c))
	case s.Format == "debezium":
		return (notation.Quoted | notation.Bare | notation.Nested | notation.Clock) &^ c.seen
	case c.Digits && use != question.Shown:
		return ^c.seen
	case c.Digits, c.staysText():
		return 0
	}
	fits, harmless := c.seen, s.harmless(c)
	if use.Visible() { // for Respelled
		harmless &^= notation.Precise
	}
	for one := notation.Set(1); one != 0; one <<= 1 {
		if harmless.Has(one) && s.typeFor(c, fits|one, use) == typ && (use.OnlyQuantity() || c.mayHoldLabels(fits|one) == c.mayHoldLabels(c.seen)) {
			fits |= one
		}
	}
	return ^fits
}

// UnseenInList is Unseen for a column that has its type from Lists.
func (c *Column) UnseenInList() notation.Set { return ^c.seen }

// harmless returns notations that leave c.Type as it is. Each one spares a query a second start.
func (s *Source) harmless(c *Column) (set notation.Set) {
	if s.Format == "csv" {
		set = notation.Missing
	}
	switch c.Type.Kind {
	case columnar.Int64:
		return set | notation.Integer | notation.Long
	case columnar.Decimal:
		return set | notation.Integer | notation.PointZero | notation.Padded | notation.UpToPlaces(int(c.Type.Scale))
	case columnar.Float64:
		if c.seen.Has(notation.Fractions&^notation.UpToPlaces(int(money.Scale))) && !c.EitherMark { // other places can settle the mark
			return set | notation.Numbers
		}
		return set | notation.Integer | notation.PointZero
	case columnar.Timestamp, columnar.Date:
		for _, part := range []notation.Set{notation.Lefts, notation.Rights} {
			if !c.eitherOrder || (c.seen & part).Several() {
				set |= part
			}
		}
	}
	return set
}

// isLarge reports whether a query's input is beyond its first sample. Its guess must then not depend on counting values.
func (s *Source) isLarge() bool {
	return s.query && s.Guessed() && (!s.sample.whole || len(s.sample.records) >= QueryRecords)
}

// skips reports whether a query leaves out the rows that do not fit a column.
func (s *Source) skips(c *Column) bool {
	return s.Guessed() && s.sample.hints.Skips != nil && s.sample.hints.Skips(c)
}

// isStray reports whether a value, as the format writes it, is no number, time or boolean like those of its column.
func (s *Source) isStray(c *Column, value string) bool {
	if s.Format != "csv" {
		value = strings.Trim(value, `"`)
	}
	switch {
	case c.isNumeric(), c.Digits:
		return !s.couldBeNumber(strings.TrimSpace(value))
	case c.isTextual():
		return false
	case c.Type.Kind == columnar.Date: // it can gain a time of day
		return s.rejecter(timestamp)([]byte(value))
	}
	return s.rejecter(c.Type)([]byte(value))
}

// IsNoNumber reports whether a value has failed in a column of numbers whose other values the query skips.
// No guess would keep its row.
func (s *Source) IsNoNumber(v *diagnosis.BadValue) bool {
	c := s.column(v.Column)
	return c != nil && c.isNumeric() && s.skips(c) && s.isStray(c, v.Text)
}

// dropStrays ignores the few values that are no numbers, in the columns whose misfits a query skips.
func (s *Source) dropStrays() {
	for _, c := range s.Columns {
		if !s.skips(c) || 2*count(c.Values, s.couldBeNumber) <= len(c.Values) {
			continue
		}
		kept := Column{Path: c.Path, seen: c.seen, surveyed: c.surveyed}
		for _, v := range c.Values {
			if s.couldBeNumber(v) {
				kept.add(v, literalKind(v), columnar.String)
			}
		}
		if s.Format == "json" && !c.seen.Has(notation.Bare) { // findQuotedNumbers decides
			kept.Type.Kind = c.Type.Kind
		}
		if !slices.Equal(kept.Values, c.Values) {
			*c = kept
		}
	}
}
