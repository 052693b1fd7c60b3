package infer

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var (
	boolean = columnar.Type{Kind: columnar.Bool}
	integer = columnar.Type{Kind: columnar.Int64}
	narrow  = columnar.Type{Kind: columnar.Int64, Narrow: true}
	float   = columnar.Type{Kind: columnar.Float64}
	money   = columnar.Type{Kind: columnar.Decimal, Scale: 2}
)

// code matches text that would decode as a number and lose its meaning: postal codes, phone
// numbers and IP addresses.
var code = regexp.MustCompile(`^ *(0\d|\+\d{7,}$|\d+\.\d+\.\d+\.\d+$)`)

// amount matches what a person would call a number, with or without a unit.
var amount = regexp.MustCompile(`^-?\p{Sc}? ?-?\p{Nd}+([.,]\p{Nd}{3})*([.,．]\p{Nd}+)?\pZ?(\p{Sc}|%|°?\pL{1,3})?$`)

// findNumbers finds the numbers and booleans among CSV columns, however they are spelled.
func (s *Source) findNumbers() {
	var candidates []*Column
	for _, c := range s.Columns {
		if k := c.Type.Kind; k == columnar.Float64 || k == columnar.String && !slices.ContainsFunc(c.Values, code.MatchString) {
			c.Type.Kind = columnar.String
			candidates = append(candidates, c)
		}
	}
	mark := s.findDecimalMark(candidates)
	for _, c := range candidates {
		switch t := s.try(c, float, "decimal", mark); {
		case !t.fits() && s.skips(c) && s.onlyNumbers(c):
			s.note(Finding{Kind: BothMarks, Column: c.Name(), remedy: chooseMark}, "%s is read as text, because the numbers have both decimal marks", c.Name())
		case t.decoded == 0:
			if 2*count(c.Values, amount.MatchString) > len(c.Values) {
				odd := max(slices.IndexFunc(c.Values, func(v string) bool { return !s.couldBeNumber(v) }), 0)
				s.noteNoNumber(c, c.Values[odd], "csv")
			} else if c.seemsBoolean() {
				s.adopt(c, boolean)
			}
		case !t.fits() && !utf8.ValidString(t.rejected[0]):
			s.noteNotUTF8(c, t.rejected[0])
		case !t.fits():
			s.note(Finding{Kind: StrayValues, Column: c.Name(), remedy: declareNull}, "%s is read as text because of %.40q", c.Name(), t.rejected[0])
		case anyHas(c.Values, mark) == "" && (s.adopt(c, integer) || allIntegers(c.Values)): // beyond int64 they stay text
		case s.isMoney(c, mark) && s.adopt(c, money):
		default:
			c.Type = t.typ
		}
	}
}

// noteNoNumber notes a value such as $5. help names the entry of millrace list that says what a number is.
func (s *Source) noteNoNumber(c *Column, value, help string) {
	if !utf8.ValidString(value) {
		s.noteNotUTF8(c, value)
		return
	}
	s.note(Finding{Kind: StrayValues, Column: c.Name(), remedy: seeNumbers, value: help},
		"%s is read as text, because values such as %.40q are not plain numbers", c.Name(), value)
}

// noteNotUTF8 notes a value that may be a number in another encoding, such as one with a no-break space.
func (s *Source) noteNotUTF8(c *Column, value string) {
	s.note(Finding{Column: c.Name(), remedy: nameEncoding}, "%s is read as text, because %.40q is not UTF-8", c.Name(), value)
}

// seemsBoolean reports whether the values are true and false, or have both words of another pair. ON alone is Ontario.
func (c *Column) seemsBoolean() bool {
	pair := func(yes, no string) notation.Set { return notation.Of([]byte(yes)) | notation.Of([]byte(no)) }
	words := c.seen &^ (notation.Missing | notation.Boolean | pair("TRUE", "FALSE"))
	return words == 0 || words == pair("yes", "no") || words == pair("on", "off")
}

// Words in the names of JSON members that decide whether digits in quotes are a number.
var (
	quantityWords = []string{"amount", "total", "price", "cost", "fee", "tax", "revenue", "balance", "qty", "quantity", "count"}
	labelWords    = []string{"id", "key", "code", "no", "nr", "number", "version", "release", "zip", "sku", "ref"}
)

// findQuotedNumbers gives a numeric type to JSON text such as "12.50", with which APIs keep amounts
// exact, and reports whether it has. Whole numbers in quotes are more often identifiers.
func (s *Source) findQuotedNumbers(c *Column) bool {
	quantity := c.Named(quantityWords...) || s.query && c.seen.Has(notation.Bare)
	if s.query && slices.ContainsFunc(c.Values, isNumber) { // as a number, the empty text is null
		c.Values = slices.DeleteFunc(c.Values, func(v string) bool { return v == "" })
	}
	if len(c.Values) == 0 || c.Named(labelWords...) || !quantity && (allIntegers(c.Values) || c.Named(timeWords...)) {
		return false
	}
	odd := slices.IndexFunc(c.Values, func(v string) bool { return !isNumber(v) })
	if odd >= 0 {
		if c.Type.Kind == columnar.String && (quantity || isNumber(c.Values[0])) && 2*count(c.Values, amount.MatchString) > len(c.Values) {
			s.noteNoNumber(c, c.Values[odd], "decimal")
		}
		return false
	}
	exact := decimalFor(c.Values)
	scale := exact.Scale
	if scale == 0 {
		exact = integer
	}
	if !((quantity || scale <= 2) && s.adopt(c, exact) || scale > 0 && s.adopt(c, float)) {
		return false
	}
	f := Finding{Column: c.Name(), remedy: declareText}
	if c.seen.Has(notation.Bare) { // those are no strings
		f.remedy = declareJSON
	}
	s.note(f, "%s has numbers in quotes, such as %.40q, and is read as %s", c.Name(), c.Values[0], c.Type)
	return true
}

// decimalFor returns the decimal with the places of some numbers. Any fraction gets two at least.
func decimalFor(values []string) columnar.Type {
	scale := 0
	for _, v := range values {
		if _, fraction, _ := strings.Cut(v, "."); fraction != "" {
			scale = max(scale, len(fraction), 2)
		}
	}
	return columnar.Type{Kind: columnar.Decimal, Scale: uint8(min(scale, columnar.DecimalDigits))}
}

// typeNumber gives one of Hints.Numbers a decimal if that holds its values, and otherwise a float. It adds a column
// that the sample lacks.
func (s *Source) typeNumber(name string) {
	at := slices.IndexFunc(s.Columns, func(c *Column) bool { return c.Name() == name })
	if at < 0 {
		at, s.Columns = len(s.Columns), append(s.Columns, textColumn(name))
	}
	c := s.Columns[at]
	if len(c.Values) == 0 {
		c.Type = decimalFor(nil)
	} else if !s.adopt(c, decimalFor(c.Values)) {
		c.Type = float
	}
	c.Type.Nullable = true
}

// findDecimalMark returns the mark with which more columns are numbers. If the numbers allow both,
// as 1,249 does, it follows the delimiter: semicolons are customary beside decimal commas.
func (s *Source) findDecimalMark(columns []*Column) string {
	if s.given("decimal") {
		return s.options["decimal"]
	}
	semicolons := s.options["delimiter"] == ";"
	points := 0
	commas := 0
	grouped := false
	doubt := ""
	shown := map[*Column]string{} // the mark of each column of numbers; "" for either
	for _, c := range columns {
		example := anyHas(c.Values, ".,")
		if example == "" {
			continue
		}
		point, comma := s.try(c, float, "decimal", "."), s.try(c, float, "decimal", ",")
		if s.isLarge() && hasBothMarks(point, comma) { // another sample could have more of the other
			continue
		}
		grouped = grouped || point.decoded > 0 && point.decoded >= comma.decoded && anyHas(c.Values, ",") != ""
		switch {
		case point.decoded > comma.decoded:
			points++
			shown[c] = "."
		case comma.decoded > point.decoded:
			commas++
			shown[c] = ","
		case point.decoded > 0:
			doubt = example
			c.EitherMark = true
			shown[c] = ""
		}
	}
	switch s.neededMark(shown) {
	case ".":
		commas = 0
	case ",":
		points = 0
	}
	mark, other := ".", ","
	open := points == commas && doubt != "" && (semicolons || grouped)
	if commas > points || open && semicolons {
		mark, other = other, mark
	}
	if mark == "," || grouped {
		s.options["decimal"] = mark
	}
	if open {
		s.note(Finding{remedy: otherMark, value: other}, "%q could have decimals or thousands; it is read with decimal: %q", doubt, mark)
	}
	return mark
}

// couldBeNumber reports whether a query could compute with a value: in CSV, with either decimal mark unless one is given.
func (s *Source) couldBeNumber(v string) bool {
	if s.Format != "csv" {
		return isNumber(v)
	}
	if code.MatchString(v) {
		return digits.MatchString(v)
	}
	for _, numbers := range []scalar.Numbers{{Point: '.'}, {Point: ','}} {
		if s.given("decimal") && s.options["decimal"] != string(numbers.Point) {
			continue
		}
		if _, _, err := numbers.Read([]byte(v)); err == nil {
			return true
		}
	}
	return false
}

func (s *Source) onlyNumbers(c *Column) bool {
	return len(c.Values) > 0 && count(c.Values, s.couldBeNumber) == len(c.Values)
}

// hasBothMarks reports whether the better of two trials has rejected a number with the other's decimal mark.
func hasBothMarks(point, comma trial) bool {
	rejected, numbers := point.rejected, scalar.Numbers{Point: ','}
	if comma.decoded > point.decoded {
		rejected, numbers.Point = comma.rejected, '.'
	}
	return slices.ContainsFunc(rejected, func(v string) bool {
		_, err := numbers.Float([]byte(v))
		return err == nil
	})
}

// neededMark returns the mark on which all columns agree that a query computes with, or "". They overrule the others,
// whose further rows the query does not check, unless the answer has one of them.
func (s *Source) neededMark(shown map[*Column]string) (needed string) {
	hints := s.sample.hints
	var uses question.Use
	for c, mark := range shown {
		if hints.Use == nil || !hints.Reads(c) || hints.Use(c) == 0 {
			continue
		}
		if mark == "" || needed != "" && mark != needed {
			return ""
		}
		needed = mark
		uses |= hints.Use(c)
	}
	if uses.Visible() || uses&(question.Numeric|question.Sorted) == 0 {
		return ""
	}
	return needed
}

// adopt gives c the type if all its values decode as that.
func (s *Source) adopt(c *Column, typ columnar.Type) bool {
	t := s.try(c, typ, "decimal", s.options["decimal"])
	if t.fits() {
		c.Type = t.typ
	}
	return t.fits()
}

// moneyWords are the words that name an amount of money.
var moneyWords = []string{
	"amount", "amt", "total", "subtotal", "price", "cost", "costs", "fee", "fees", "tax", "vat", "revenue", "sales", "balance", "fare", "tip", "toll", "tolls",
	"charge", "surcharge", "discount", "refund", "payment", "paid", "spend", "profit", "salary", "wage", "income", "debit", "credit", "net", "gross",
	"usd", "eur", "gbp", "chf", "betrag", "preis", "umsatz", "prix", "montant", "precio", "importe",
}

// enoughCents is how many numbers with two decimal places, and none with more, show that there are only two.
const enoughCents = 10

// isMoney reports whether no fraction has more than two digits, and that seems no accident: the name says so, or
// many have two, or one is padded to two with a zero, which a program would not print for a float.
func (s *Source) isMoney(c *Column, mark string) bool {
	cents, padded := 0, false
	for _, v := range c.Values {
		switch _, fraction, _ := strings.Cut(strings.TrimRight(v, " -)"), mark); {
		case len(fraction) > 2:
			return false
		case len(fraction) == 2:
			cents, padded = cents+1, padded || fraction[1] == '0'
		}
	}
	return padded || cents >= enoughCents || cents > 0 && s.isLarge() || c.Named(moneyWords...)
}

func allIntegers(numbers []string) bool { return anyHas(numbers, ".eE") == "" }

// anyHas returns the first value that contains one of chars, or "".
func anyHas(values []string, chars string) string {
	for _, v := range values {
		if strings.ContainsAny(v, chars) {
			return v
		}
	}
	return ""
}
