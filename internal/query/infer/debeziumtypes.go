package infer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/schemas/connectschema"
	"github.com/millrace/millrace/operators/columnar"
)

// changes are the changes of a sample that have a row. Their values are read by the format itself,
// which knows the feed's schema and Debezium's special values.
type changes []string

// read returns the values of c as typ, without nulls. ok is false if a change does not fit.
func (all changes) read(c *Column, typ columnar.Type) (values []string, ok bool) {
	typ.Nullable = true
	probe := Source{Format: "debezium", Columns: []*Column{{Path: c.Path, Type: typ}}, Key: []string{c.Name()}}
	d, err := probe.decoder()
	if err != nil {
		return nil, false
	}
	for _, change := range all {
		if d.Decode([]byte(change)) != nil {
			return nil, false
		}
	}
	if texts, isText := d.Flush().Cols[0].(*array.String); isText {
		for i := range texts.Len() {
			if texts.IsValid(i) {
				values = append(values, texts.Value(i))
			}
		}
	}
	return values, true
}

// adopt gives c the type if all changes fit it.
func (all changes) adopt(c *Column, typ columnar.Type) bool {
	_, ok := all.read(c, typ)
	typ.Nullable = c.Type.Nullable
	if ok {
		c.Type = typ
	}
	return ok
}

var (
	shortBase64     = regexp.MustCompile(`^[A-Za-z0-9+/]{2,11}={1,2}$`)
	variableDecimal = regexp.MustCompile(`^\{\s*"scale":\s*-?\d+,\s*"value":`)
)

// plainTypes are the types of a Kafka Connect schema that need no look at the values.
var plainTypes = map[string]columnar.Type{
	"int8": narrow, "int16": narrow, "int32": narrow, "int64": integer, "float": float, "double": float,
	"boolean": boolean, "bytes": {Kind: columnar.Bytes}, "array": {Kind: columnar.JSON},
}

// typeChanged refines the type of a column of changes by the feed's schema, or else by its values.
func (s *Source) typeChanged(all changes, c *Column, f connectschema.Node) {
	c.Type.Nullable = c.Type.Nullable || f.Optional
	plain, isPlain := plainTypes[f.Type]
	switch isText := c.Type.Kind == columnar.String || c.Type.Kind == columnar.Timestamp; {
	case strings.HasSuffix(f.Name, "Decimal"), slices.ContainsFunc(c.Values, variableDecimal.MatchString):
		s.typeDecimal(all, c, f)
	case strings.HasSuffix(f.Name, "Date"):
		c.Type.Kind = columnar.Date
	case strings.HasSuffix(f.Name, "Timestamp"):
		c.Type.Kind = columnar.Timestamp
	case isPlain:
		all.adopt(c, plain)
		s.findChangedTime(all, c)
	case f.Field == "" && 2*count(c.Values, shortBase64.MatchString) > len(c.Values):
		s.note(Finding{Column: c.Name(), remedy: declareScale}, "%s looks like a decimal in Base64, whose scale only the database knows", c.Name())
	case isText && len(c.Values) > 0:
		c.Type.Kind = columnar.String
		if !slices.ContainsFunc(c.Values, isNumber) {
			if slices.ContainsFunc(c.Values, withClock.MatchString) || !all.adopt(c, dateType) {
				all.adopt(c, timestamp)
			}
		}
	case c.Type.Kind == columnar.JSON && slices.ContainsFunc(c.Values, isNumber) && !slices.ContainsFunc(c.Values, code.MatchString): // perhaps with "NaN"
		all.adopt(c, float)
	default:
		s.findChangedTime(all, c)
	}
}

// findChangedTime makes a column of numbers a time if its name and one of its values suggest it.
func (s *Source) findChangedTime(all changes, c *Column) {
	if c.Type.Kind != columnar.Int64 || !c.Named(timeWords...) || c.Named("id") {
		return
	}
	for _, v := range c.Values {
		if unit, ok := unixUnit(v); ok {
			all.adopt(c, columnar.Type{Kind: columnar.Timestamp, Unit: unit})
			return
		}
	}
}

// roomyScale is the scale for a numeric that is wider than a decimal: millionths, up to a trillion.
const roomyScale = 6

// typeDecimal chooses the type of a numeric, and notes if the database allows more than that holds.
func (s *Source) typeDecimal(all changes, c *Column, f connectschema.Node) {
	decimal := func(scale int) columnar.Type { return columnar.Type{Kind: columnar.Decimal, Scale: uint8(scale)} }
	declared, err := strconv.Atoi(f.Parameters["scale"])
	precision, _ := strconv.Atoi(f.Parameters["connect.decimal.precision"])
	fixed := err == nil && declared >= 0 && declared <= columnar.DecimalDigits
	if fixed && (declared <= roomyScale || precision <= columnar.DecimalDigits) && all.adopt(c, decimal(declared)) {
		return
	}
	digits, _ := all.read(c, columnar.Type{Kind: columnar.String})
	scale := roomyScale
	for _, number := range digits {
		_, fraction, _ := strings.Cut(number, ".")
		scale = max(scale, len(strings.TrimRight(fraction, "0")))
	}
	if scale <= 2*roomyScale && all.adopt(c, decimal(scale)) {
		s.note(Finding{Column: c.Name()}, "%s is read as decimal(%d), which fits the sample, but the database allows more digits; float64 would round them, string keep them", c.Name(), scale)
		return
	}
	if all.adopt(c, float) {
		s.note(Finding{Column: c.Name()}, "%s is read as float64, because its values have too many digits for a decimal; string would keep them all", c.Name())
		return
	}
	c.Type.Kind = columnar.String
	s.note(Finding{Column: c.Name()}, "%s is read as text, because no type of numbers holds its values", c.Name())
}
