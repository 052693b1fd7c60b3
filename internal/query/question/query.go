// Package question turns the parameters of a query into a chain of planned operators. It reads no source and
// runs nothing, so lint can check a chart with it; package ask answers queries.
//
//	answer, err := question.Check(question.Query{By: []string{"city"}}, schema, nil, "at", nil)
//
// A parameter reaches its operator as a value. It never passes through YAML, so ${NAME} in it is plain text.
package question

import (
	"cmp"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/duration"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Query holds the text of each flag or URL parameter.
type Query struct {
	Source string
	// SQL is a SELECT. It takes the place of Source, and of the parameters that filter, group, select and order.
	SQL string
	// Each element of these can list several items, with commas between them.
	Schema, By, Compute, Order, Select []string

	Time, Zone, From, To, Skew, Where, Window, Having, Limit string
	// Match is a JSON object of columns and their values. Unlike Where, it also filters the sources of SQL.
	Match string

	SkipErrors, Records bool

	// These replace a guess of how text is written. Each of InputOptions is NAME=VALUE.
	InputFormat, Header, Delimiter string
	InputOptions                   []string
}

// NoLimit stands for a limit that is not set.
const NoLimit = math.MaxInt64

// ToNow is the value of To that ends a range at the present. It is the default if From is a duration ago.
const ToNow = "now"

// Settings are the parsed parameters that do not depend on the source's columns.
type Settings struct {
	Zone     *time.Location
	From, To time.Time     // zero if not set
	Now      time.Time     // set in place of To if the range ends at the present
	Skew     time.Duration // can be NoLimit
	Limit    int64         // can be NoLimit
	Types    []columnar.Column
	Format   string            // "" to guess it
	Options  map[string]string // of the format, and encoding

	match map[string]*string
}

// ParseValues reads the parameters of a URL. It ignores those that are empty.
func ParseValues(values url.Values) (q Query, _ error) {
	fields := map[string]any{
		"source": &q.Source, "schema": &q.Schema, "time": &q.Time, "zone": &q.Zone, "from": &q.From, "to": &q.To, "skew": &q.Skew,
		"where": &q.Where, "by": &q.By, "window": &q.Window, "compute": &q.Compute, "having": &q.Having, "order": &q.Order,
		"limit": &q.Limit, "select": &q.Select, "skip-errors": &q.SkipErrors, "records": &q.Records, "sql": &q.SQL, "match": &q.Match,
		"input-format": &q.InputFormat, "header": &q.Header, "delimiter": &q.Delimiter, "input-option": &q.InputOptions,
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if fields[name] == nil {
			names := slices.Sorted(maps.Keys(fields))
			return q, Errorf(BadQuery, "unknown parameter %q; %s", name, cmp.Or(spec.DidYouMean(name, names), "expected one of "+strings.Join(names, ", ")))
		}
		for _, text := range values[name] {
			if text == "" || strings.TrimSpace(text) == "" && name != "delimiter" {
				continue
			}
			var err error
			switch field := fields[name].(type) {
			case *[]string:
				*field = append(*field, text)
			case *string:
				if *field != "" {
					return q, Invalid(name, "it is given twice, but takes one value")
				}
				*field = text
			case *bool:
				if *field, err = strconv.ParseBool(text); err != nil {
					return q, Invalid(name, "%q is neither true nor false", text)
				}
			}
		}
	}
	return q, nil
}

// Groups reports whether the query aggregates.
func (q Query) Groups() bool { return len(q.By)+len(q.Compute) > 0 || q.Window != "" }

// EndsNow reports whether the range ends at the present.
func (q Query) EndsNow() bool {
	to := strings.TrimSpace(q.To)
	return to == ToNow || to == "" && strings.HasPrefix(strings.TrimSpace(q.From), "-")
}

// ShowsAll reports whether the answer has every column of the source.
func (q Query) ShowsAll() bool {
	return !q.Groups() && (len(q.Select) == 0 || slices.ContainsFunc(split("select", q.Select, nil), func(it item) bool { return it.text == "*" }))
}

// Mentions reports whether a name occurs in the query's expressions, other than within a longer one.
func (q Query) Mentions(name string) bool {
	return slices.ContainsFunc(q.expressions(), func(text string) bool { return hasName(text, name) })
}

func (q Query) expressions() []string {
	return slices.Concat(q.By, q.Compute, q.Order, q.Select, []string{q.Time, q.Match, q.Where, q.Having})
}

func containsWord(text, word string) bool {
	inWord := func(r rune, _ int) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	for i := range text {
		if rest, ok := strings.CutPrefix(text[i:], word); ok && !inWord(utf8.DecodeLastRuneInString(text[:i])) && !inWord(utf8.DecodeRuneInString(rest)) {
			return true
		}
	}
	return false
}

// Parse checks the settings. Relative times count from now.
func (q Query) Parse(now time.Time) (s Settings, err error) {
	s.Skew, s.Limit = NoLimit, NoLimit
	if s.Zone, err = calendar.Zone(cmp.Or(q.Zone, "UTC")); err != nil {
		return s, Refused("zone", err)
	}
	if s.From, err = parseTime("from", q.From, now, s.Zone); err != nil {
		return s, err
	}
	if q.EndsNow() {
		s.Now = now
	} else if s.To, err = parseTime("to", q.To, now, s.Zone); err != nil {
		return s, err
	}
	if !s.To.IsZero() && s.To.Before(s.From) {
		return s, Invalid("to", "%s is before the start of the range, %s", TimeText(s.To), TimeText(s.From))
	}
	if q.Skew != "" && q.Skew != "unlimited" {
		if s.Skew, err = duration.Parse(q.Skew); err != nil || s.Skew < 0 {
			return s, Invalid("skew", "%q is not a duration such as 10m, or unlimited", q.Skew)
		}
	}
	if q.Limit != "" {
		if s.Limit, err = strconv.ParseInt(strings.TrimSpace(q.Limit), 10, 64); err != nil || s.Limit < 0 {
			return s, Invalid("limit", "%q is not a number of rows", q.Limit)
		}
	}
	if s.match, err = parseMatch(q.Match); err != nil {
		return s, err
	}
	if s.Format, s.Options, err = q.parseInput(); err != nil {
		return s, err
	}
	s.Types, err = parseTypes(q.Schema)
	return s, err
}

// TimeText formats a time as from and to accept it.
func TimeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func parseTime(param, text string, now time.Time, zone *time.Location) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	if t, ok := logview.ParseTime(text, now.Truncate(time.Millisecond), zone); ok {
		return t, nil
	}
	if _, err := time.Parse(time.RFC3339, strings.Replace(text, " ", "+", 1)); err == nil {
		return time.Time{}, Invalid(param, "%q lacks the + of its offset; in a URL, write it as %%2B", text)
	}
	return time.Time{}, Invalid(param, "%q is not a time; write 2026-01-31T12:00:00Z, 2026-01-31, a duration ago such as -1h, or Unix seconds or milliseconds", text)
}

func parseTypes(texts []string) (columns []columnar.Column, _ error) {
	for _, it := range split("schema", texts, nil) {
		if !it.cutName(typedName) {
			return nil, it.errorf("write a column and its type, as in price: float64")
		}
		t, err := columnar.ParseType(it.text)
		if err != nil {
			return nil, it.errorf("%v; %s", err, spec.DidYouMean(it.text, columnar.TypeNames))
		}
		t.Nullable = true
		columns = append(columns, columnar.Column{Name: it.name, Type: t})
	}
	return columns, nil
}

// RecordPrefix turns the name of a part of a topic's record into that of its column.
const RecordPrefix = "record_"

// RecordColumns are those that a query of a topic gets by naming them.
var RecordColumns = []columnar.Column{
	{Name: "record_key", Type: columnar.Type{Kind: columnar.String, Nullable: true}},
	{Name: "record_time", Type: columnar.Type{Kind: columnar.Timestamp}},
	{Name: "record_topic", Type: columnar.Type{Kind: columnar.String}},
	{Name: "record_partition", Type: columnar.Type{Kind: columnar.Int64}},
	{Name: "record_offset", Type: columnar.Type{Kind: columnar.Int64}},
}

// Check returns the columns of the answer to a query of a topic. Without a timeColumn the time is that of the
// records. key is nil unless the topic is read as a table, and ops can be nil. The error is an *Error.
func Check(q Query, in *columnar.Schema, key []string, timeColumn string, ops *operators.Registry) (*columnar.Schema, error) {
	s, err := q.Parse(time.Now())
	if err != nil {
		return nil, err
	}
	input, columns := Input{Time: cmp.Or(timeColumn, "record_time"), Operators: ops}, slices.Clone(in.Columns)
	if key != nil {
		input.Table = &operators.Table{Key: key}
	}
	for _, c := range RecordColumns {
		if in.Find(c.Name) != nil {
			continue
		}
		columns = append(columns, c)
		if !q.Mentions(c.Name) {
			input.Hidden = append(input.Hidden, c.Name)
		}
	}
	input.Schema, _ = columnar.NewSchema(columns...) // the added names are free
	c, err := Plan(q, s, input)
	if err != nil {
		return nil, err
	}
	return c.Answer, nil
}
