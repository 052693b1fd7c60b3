package infer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const (
	day     = 24 * time.Hour
	century = 36500 * day
)

// YAML returns the keys of the source's node, commented and not indented.
func (s *Source) YAML() string {
	var b strings.Builder
	switch {
	case s.Verb != "":
		s.writeVerb(&b)
	case s.Topic != "":
		start := "earliest"
		if !s.Start.IsZero() {
			start = s.Start.UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(&b, "topic:\n  name: %s\n  start: %s # or latest, to read only new records\n", yamltext.Scalar(s.Topic), start)
		if s.Changes {
			b.WriteString("  changes: true # every version of a row counts\n")
		}
		if s.keyFormat != "" && s.Key != nil {
			fmt.Fprintf(&b, "  key_format: %s # the records' keys give the table's, so a tombstone deletes its row\n", s.keyFormat)
		}
	default:
		if verb, key := verbOf(s.Path); verb != "file" {
			fmt.Fprintf(&b, "%s:\n  %s: %s\n", verb, key, yamltext.Scalar(s.Path))
		} else {
			fmt.Fprintf(&b, "file:\n  path: %s # a file or a pattern, from the directory in which you run\n", yamltext.Scalar(s.Path))
		}
		if s.encoding != "" {
			fmt.Fprintf(&b, "  encoding: %s\n", s.encoding)
		}
		if s.options["rows"] != "" {
			b.WriteString("  max_line: 64MiB # the largest object around rows\n")
		} else if s.takesLongRows() {
			fmt.Fprintf(&b, "  max_line: %dMiB # a longer row is an error row\n", maxRowBytes>>20)
		}
		if s.binary {
			b.WriteString("  follow: false # true waits for more files\n")
		} else {
			b.WriteString("  follow: false # true keeps reading as the file grows\n")
		}
	}
	if s.Format != "" {
		s.writeFormat(&b)
	}
	if s.Format != "lines" {
		s.writeSchema(&b)
	}
	if s.Record != nil {
		b.WriteString("record:\n")
	}
	for _, c := range s.Record {
		fmt.Fprintf(&b, "  %s: %s\n", yamltext.Key(c.Name), c.Value)
	}
	if s.Key != nil {
		b.WriteString("table: # a change replaces the row with its key\n  key:\n")
		for _, name := range s.Key {
			fmt.Fprintf(&b, "    - %s\n", yamltext.Scalar(name))
		}
	}
	if s.Time != nil {
		s.writeTime(&b)
	}
	return b.String()
}

// takesLongRows reports whether a file of text needs more than the default max_line. A query takes any row that the guess would.
func (s *Source) takesLongRows() bool {
	return s.Guessed() && (s.query || s.sample.maxBytes > maxRowBytes || slices.ContainsFunc(s.sample.records, func(r Record) bool { return len(r.Value) > 1<<20 }))
}

func (s *Source) writeVerb(b *strings.Builder) {
	fmt.Fprintf(b, "%s: # see: millrace list %[1]s\n", s.Verb)
	for _, o := range s.Options {
		if o.Variable != "" {
			fmt.Fprintf(b, "  %s: ${%s} # or the file that %[2]s_FILE names\n", o.Name, o.Variable)
		} else {
			fmt.Fprintf(b, "  %s: %s\n", o.Name, yamltext.Scalar(o.Value))
		}
	}
}

func (s *Source) writeFormat(b *strings.Builder) {
	if len(s.options) == 0 {
		fmt.Fprintf(b, "format: %s # see: millrace list %[1]s\n", s.Format)
		return
	}
	fmt.Fprintf(b, "format:\n  %s: # see: millrace list %[1]s\n", s.Format)
	for _, name := range slices.Sorted(maps.Keys(s.options)) {
		value := s.options[name]
		switch name {
		case "header", "quotes", "extra_field", "null_padding", "missing_columns":
			if strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsLetter(r) }) { // true must stay unquoted
				value = yamltext.Scalar(value)
			}
			fmt.Fprintf(b, "    %s: %s\n", name, value)
		case "version":
			fmt.Fprintf(b, "    %s: %s # its aliases and defaults apply to older records\n", name, value)
		case "rows":
			fmt.Fprintf(b, "    %s: %s # each element of this list is a row\n", name, yamltext.Scalar(value))
		case "nulls":
			fmt.Fprintf(b, "    %s: [%s]\n", name, yamltext.Scalar(value))
		case "time_format":
			fmt.Fprintf(b, "    %s: %s # how the data would write 2 January 2006, 15:04:05\n", name, yamltext.Scalar(value))
		default:
			fmt.Fprintf(b, "    %s: %s\n", name, yamltext.Scalar(value))
		}
	}
}

func (s *Source) writeSchema(b *strings.Builder) {
	b.WriteString("schema: # add |null to a type if its value can be missing")
	isJSON := s.Format == "json" || s.Format == "jsonl"
	if isJSON {
		b.WriteString(", and " + undeclared.Declaration + " to keep the fields that are not named")
	}
	b.WriteString("\n")
	var previous []string
	for _, c := range s.Columns {
		for depth, name := range c.Path {
			key := strings.Repeat("  ", depth+1) + yamltext.Key(name)
			switch {
			case depth == len(c.Path)-1 && isJSON && s.isLiteralStar(c):
				fmt.Fprintf(b, "%s: %s%s\n", key, undeclared.Literal, strings.TrimPrefix(c.Type.String(), c.Type.Values()))
			case depth == len(c.Path)-1:
				fmt.Fprintf(b, "%s: %s\n", key, typeText(c.Type))
			case depth >= len(previous) || !slices.Equal(previous[:depth+1], c.Path[:depth+1]):
				fmt.Fprintf(b, "%s:\n", key)
			}
		}
		previous = c.Path
	}
}

// isLiteralStar reports whether c is a member named "*" that a schema would take for undeclared.Declaration.
// Alone in a nested object, it declares a map instead.
func (s *Source) isLiteralStar(c *Column) bool {
	if c.Type.Undeclared || !undeclared.IsNamed(columnar.Member(c.Type, c.Path...)) {
		return false
	}
	object := c.Path[:len(c.Path)-1]
	return len(object) == 0 || slices.ContainsFunc(s.Columns, func(o *Column) bool {
		return o != c && len(o.Path) > len(object) && slices.Equal(o.Path[:len(object)], object)
	})
}

var plainType = regexp.MustCompile(`^([\w()|\[\]{}]|[,:] |"\*")+$`)

// typeText returns a type as a YAML value. The members of a list's objects can have any name.
func typeText(t columnar.Type) string {
	text := t.Declaration()
	if plainType.MatchString(text) {
		return text
	}
	return yamltext.Scalar(text)
}

func (s *Source) writeTime(b *strings.Builder) {
	t := s.Time
	if t.ofRecord {
		fmt.Fprintf(b, "record: {%s: time} # the values hold no time, so take the record's\n", t.Field)
	}
	b.WriteString("event_time: # when a row happened\n")
	if t.expr != "" {
		fmt.Fprintf(b, "  expr: %s\n", yamltext.Expression(t.expr))
	} else {
		fmt.Fprintf(b, "  field: %s\n", yamltext.Scalar(t.Field))
	}
	if s.query {
		return
	}
	seen := "the sample is in order"
	if t.Disorder > 0 {
		seen = "the sample needs " + spec.DurationText(t.Disorder)
	}
	if s.several {
		seen += ", but the files may overlap in time"
	}
	b.WriteString("  # Any row corrects its window. For final results, as dedup and a file sink need, say how late a row can be:\n")
	fmt.Fprintf(b, "  # out_of_order: %s # %s\n", roundUp(t.Disorder), seen)
	if s.maxAhead > 0 {
		fmt.Fprintf(b, "  # max_ahead: %s # a misdated row fails; a real gap passes\n", roundUp(s.maxAhead))
	}
}

// roundUp returns rounded as text.
func roundUp(d time.Duration) string {
	if d = rounded(d); d >= day {
		return fmt.Sprintf("%dd", d/day)
	}
	return spec.DurationText(d)
}

// rounded returns a round duration of at least d, and at most a century.
func rounded(d time.Duration) time.Duration {
	for _, unit := range []time.Duration{time.Second, time.Minute, time.Hour} {
		for _, n := range []time.Duration{0, 1, 2, 5, 10, 30} {
			if d <= n*unit && n*unit < day {
				return n * unit
			}
		}
	}
	return min((d-1)/day+1, century/day) * day
}

var plainName = regexp.MustCompile(`^[A-Za-z_][\w.]*$`)

// Ref returns an expression whose value is the column.
func (c *Column) Ref() string {
	name := c.Name()
	if plainName.MatchString(name) && strings.Count(name, ".") == len(c.Path)-1 {
		// The compiler knows which names are keywords.
		schema, _ := columnar.NewSchema(columnar.Member(c.Type, c.Path...))
		if p, err := expr.Compile(name, schema, expr.Options{}); err == nil && len(p.Columns()) == 1 && name != "where" {
			return name
		}
	}
	return "$env[" + strings.ReplaceAll(strconv.Quote(name), "${", `\u0024{`) + "]"
}
