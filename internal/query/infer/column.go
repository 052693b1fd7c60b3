package infer

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Column is a guessed column.
type Column struct {
	Path   []string // its name, after those of the objects that contain it
	Type   columnar.Type
	Values []string // those of the sample that are not null
	Expr   string   // for a field of a log, the expression that extracts it from line
	// SerialDate is set for numbers that seem to be a spreadsheet's days, and so are no quantity.
	SerialDate bool
	// KeyOnly is set for a column that the records' keys have, and their values lack.
	KeyOnly bool
	// EitherMark is set for numbers such as 1,249, whose decimal mark only other columns can show.
	EitherMark bool
	// Digits is set for numbers that are text only because of leading zeros, or their length.
	Digits bool

	surveyed    int          // how many values a survey has counted
	noRows      []string     // for a query: labels and names that do not decode, and whose rows are left out
	seen        notation.Set // of Values
	eitherOrder bool         // its dates could have the day or the month first
	twins       bool         // Values has one fraction in two spellings, such as 3.1 and 3.10
	widened     bool         // see Source.WithFractions
	strays      bool         // it holds times, and a few other values
}

// Name returns the column's name in a pipeline.
func (c *Column) Name() string { return strings.Join(c.Path, ".") }

var word = regexp.MustCompile(`\p{Lu}?\p{Ll}+|\p{Lu}+`)

// Named reports whether one of words, in lower case, is a word of the column's name:
// orderId, order_id and "Order ID" are all named id.
func (c *Column) Named(words ...string) bool {
	return slices.ContainsFunc(word.FindAllString(c.Path[len(c.Path)-1], -1), func(w string) bool {
		return slices.Contains(words, strings.ToLower(w))
	})
}

// add appends a value, and widens the column's kind to hold it. mixed holds any value.
func (c *Column) add(value string, kind, mixed columnar.Kind) {
	pair := func(a, b columnar.Kind) bool { return c.Type.Kind == a && kind == b || c.Type.Kind == b && kind == a }
	switch {
	case len(c.Values) == 0 || c.Type.Kind == kind:
		c.Type.Kind = kind
	case pair(columnar.Int64, columnar.Float64):
		c.Type.Kind = columnar.Float64
	case pair(columnar.Timestamp, columnar.String):
		c.Type.Kind = columnar.String
	default:
		c.Type.Kind = mixed
	}
	c.Values = append(c.Values, value)
}

func textColumn(path ...string) *Column {
	return &Column{Path: path, Type: columnar.Type{Kind: columnar.String}}
}

// literalKind returns the kind of an unquoted value. Numbers follow JSON, so 007 is text.
func literalKind(text string) columnar.Kind {
	if text == "true" || text == "false" {
		return columnar.Bool
	}
	if strings.Trim(text, "0123456789.eE+-") != "" || !json.Valid([]byte(text)) {
		return textKind(text)
	}
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return columnar.Int64
	}
	return columnar.Float64
}

var isoTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d([T ]\d\d:\d\d|$)`)

func textKind(text string) columnar.Kind {
	if isoTime.MatchString(text) {
		return columnar.Timestamp
	}
	return columnar.String
}

// trial is the decoder's verdict on a column's values as one type.
type trial struct {
	typ      columnar.Type // nullable if the decoder found a null
	decoded  int           // values that are not null
	rejected []string
}

// fits reports whether the decoder accepted every value.
func (t trial) fits() bool { return t.decoded > 0 && len(t.rejected) == 0 }

// try decodes c's values as typ, with one option of the format set. Once several values, and more
// than a tenth, are rejected, it gives up and returns the zero trial.
func (s *Source) try(c *Column, typ columnar.Type, option, value string) trial {
	typ.Nullable = true
	d, err := s.newProbe(typ, option, value)
	if err != nil {
		return trial{}
	}
	t := trial{typ: typ}
	for _, v := range c.Values {
		if d.accepts([]byte(v)) {
			continue
		}
		if t.rejected = append(t.rejected, v); len(t.rejected) > max(1, len(c.Values)/10) {
			return trial{}
		}
	}
	values := d.Flush().Cols[0]
	t.decoded = values.Len() - values.NullN()
	t.typ.Nullable = c.Type.Nullable || values.NullN() > 0
	return t
}

// probe decodes single values as the source would.
type probe struct {
	codec.Decoder
	csv bool
	row []byte
}

func (s *Source) newProbe(typ columnar.Type, option, value string) (*probe, error) {
	one := Source{Format: "json", Columns: []*Column{{Path: []string{"v"}, Type: typ}}, options: map[string]string{option: value}}
	if s.Format == "csv" {
		one.Format = "csv"
	}
	d, err := one.decoder()
	return &probe{Decoder: d, csv: s.Format == "csv"}, err
}

// accepts appends a value if it decodes. No number, time or boolean has a character that would need an escape.
func (p *probe) accepts(text []byte) bool {
	before, after := `{"v":"`, `"}`
	if p.csv {
		before, after = `"`, `"`
	}
	p.row = append(p.row[:0], before...)
	p.row = append(p.row, text...)
	p.row = append(p.row, after...)
	return bytes.IndexByte(text, '"') < 0 && p.Decode(p.row) == nil
}

// rejecter returns a function that reports whether a value does not decode as a time or a boolean.
func (s *Source) rejecter(typ columnar.Type) func(text []byte) bool {
	typ.Nullable = true
	p, err := s.newProbe(typ, "time_format", s.options["time_format"])
	return func(text []byte) bool {
		if err == nil && p.Rows() == batchRows {
			p.Flush()
		}
		return err != nil || !p.accepts(text)
	}
}

// decoder returns the format's decoder for the columns and options guessed so far.
func (s *Source) decoder() (codec.Decoder, error) {
	schema, err := s.Schema()
	if err != nil {
		return nil, err
	}
	format, _ := codec.Lookup(s.Format)
	cfg := question.Defaults(format.Fields)
	for _, f := range format.Fields {
		if text, set := s.options[f.Name]; set {
			cfg.Values[f.Name] = spec.Value{Set: true, Text: text, Bool: text == "true", Names: []spec.Value{{Text: text}}}
		}
	}
	s.watch.Apply(cfg)
	return format.Decoder(schema, nil, s.Key, cfg)
}
