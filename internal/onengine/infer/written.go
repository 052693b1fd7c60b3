package infer

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/notation"
	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators/columnar"
)

// This file keeps a guess from bending the answer of a query:
//
//  1. A column's type depends on which notations its values have, and not on their order.
//  2. Unless the query computes with the column, that type prints the values as they are written.
//  3. The decoder reports each notation that the sample lacks, and that could change the type.

var (
	anyText = columnar.Type{Kind: columnar.String, Nullable: true}
	anyJSON = columnar.Type{Kind: columnar.JSON, Nullable: true}
)

// HasNotations reports whether the source's decoder can watch for what Unseen returns.
func (s *Source) HasNotations() bool { return s.Guessed() && s.Format != "lines" }

// TypeFor returns the type of a column in a query that uses it in some way.
func (s *Source) TypeFor(c *Column, use question.Use) columnar.Type {
	return s.typeFor(c, s.expected(c, use), use)
}

func (s *Source) typeFor(c *Column, seen notation.Set, use question.Use) columnar.Type {
	switch {
	case use&question.Grouped != 0 && seen.Has(notation.Long) && (c.Digits || c.Type.Kind == columnar.Float64 && s.Format != "debezium"): // a float would merge them
		if !c.Digits {
			return s.asWritten(c, seen, use)
		}
	case c.Digits && use&question.Numeric != 0:
		if seen.Has(notation.Long) || !allIntegers(c.Values) {
			return columnar.Type{Kind: columnar.Float64, Nullable: true}
		}
		return columnar.Type{Kind: columnar.Int64, Nullable: true}
	case c.Type.Kind == columnar.String, c.Type.Kind == columnar.JSON, use&question.Computed != 0, use == question.Sorted:
	case s.Format == "debezium", s.Format == "lines" && c.Type.Kind != columnar.Float64:
	case s.NonRows != nil && strings.Contains(s.Filter, c.alwaysRead()): // its type is what leaves them out
	case use&(question.Sorted|question.Matched) == 0:
		return s.asWritten(c, seen, use)
	case c.seemsLabel(seen), use == question.Grouped|question.Sorted && seen.Has(notation.Quoted) && seen.Has(notation.Bare):
		return s.asWritten(c, seen, question.Grouped)
	}
	return c.Type
}

// Relabels reports whether a use makes numbers of a column, which print otherwise than if it were only grouped.
// JSON has numbers of its own, and a note on those in quotes.
func (s *Source) Relabels(c *Column, use question.Use) bool {
	typ := s.TypeFor(c, use)
	numeric := typ.Kind == columnar.Int64 || typ.Kind == columnar.Float64 || typ.Kind == columnar.Decimal
	return numeric && (s.Format == "csv" || s.Format == "lines") && typ.Values() != s.TypeFor(c, question.Grouped).Values()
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

// seemsLabel reports whether values are better compared as text, such as the versions 3.9 and 3.10.
func (c *Column) seemsLabel(seen notation.Set) bool {
	if c.isTime() || c.Named(moneyWords...) || c.Named(quantityWords...) || seen.Has(notation.Bare|notation.Comma) {
		return false
	}
	return seen.Has(notation.Quoted|notation.Words) || seen.Has(notation.Padded) && (seen&notation.Fractions).Several() ||
		seen.Has(notation.Exponent) && !seen.Has(notation.Fractions)
}

// asWritten returns a type that prints the values as they are written. Nulls, ISO times and JSON's own numbers
// have only one meaning, and keep that.
func (s *Source) asWritten(c *Column, seen notation.Set, use question.Use) columnar.Type {
	values := seen &^ (notation.Missing | notation.Quoted | notation.Bare)
	fixed := values &^ (notation.Padded | notation.PointZero | notation.Precise)
	switch {
	case seen.Has(notation.Quoted) && seen.Has(notation.Bare):
		return anyJSON
	case values == notation.Date, values == notation.Clock, values == notation.Boolean:
		return c.Type
	case seen.Has(notation.Quoted), !values.Within(notation.Numbers), s.options["decimal"] == "," && values.Has(notation.Fractions):
		return anyText
	case values.Within(notation.Integer | notation.Long):
		return columnar.Type{Kind: columnar.Int64, Nullable: true}
	case c.Type.Kind == columnar.Decimal && fixed == notation.Places(int(c.Type.Scale)):
		return c.Type
	case values.Within(notation.Integer | notation.Fractions), s.Format == "json" && !values.Has(notation.Long):
		return columnar.Type{Kind: columnar.Float64, Nullable: true}
	case s.Format == "lines":
		return anyText
	case s.Format == "json", use == 0 && !seen.Has(notation.Missing): // still numbers in an answer in JSON
		return anyJSON
	}
	for scale := 1; scale < notation.MaxPlaces; scale++ {
		if fixed == notation.Places(scale) && !values.Has(notation.Precise) {
			return columnar.Type{Kind: columnar.Decimal, Scale: uint8(scale), Nullable: true}
		}
	}
	return anyText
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
	onlyShown := use&^question.Grouped == 0
	switch {
	case typ.Kind == columnar.JSON && s.Format != "csv":
		return 0
	case s.Format == "debezium" && typ.Kind == columnar.Int64:
		return ^(c.seen | s.harmless(c))
	case s.Format == "debezium":
		return (notation.Quoted | notation.Bare | notation.Nested | notation.Clock) &^ c.seen
	case c.Digits && use != 0:
		return ^c.seen
	case typ.Kind != columnar.String:
	case c.Type.Kind != columnar.String, !c.seen.Within(notation.Quoted | notation.Missing | notation.Words):
		return 0
	case onlyShown:
		return (notation.Numbers | notation.Boolean | notation.Date | notation.Clock) &^ c.seen
	}
	fits, harmless := c.seen, s.harmless(c)
	if onlyShown && typ.Kind != columnar.Decimal && c.seen.Has(notation.Fractions) {
		harmless |= notation.Numbers
	}
	for one := notation.Set(1); one != 0; one <<= 1 {
		if harmless.Has(one) && s.typeFor(c, fits|one, use) == typ {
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

// dropStrays ignores the few values that are no numbers, in the columns whose misfits a query skips.
func (s *Source) dropStrays() {
	for _, c := range s.Columns {
		if !s.skips(c) || 2*count(c.Values, s.couldBeNumber) <= len(c.Values) {
			continue
		}
		kept := Column{Path: c.Path, seen: c.seen}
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
