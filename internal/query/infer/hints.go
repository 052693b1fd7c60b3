package infer

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/query/question"
)

// Hints are what a query tells its guess. The zero value leaves everything to the data.
type Hints struct {
	Format  string            // csv, json or lines
	Options map[string]string // of the format, and encoding and totals
	// Numbers names the members of JSON that are known to be numbers, of any precision, even in quotes.
	Numbers []string

	// These can be nil. Reads reports whether the query may read a column, and Skips whether it leaves out the
	// rows in which that is no number.
	Reads, Skips func(*Column) bool
	// Use returns what the query does with a column that it reads. It is set together with Reads.
	Use func(*Column) question.Use
}

// obey replaces guessed options by the given ones.
func (s *Source) obey() {
	maps.Copy(s.options, s.sample.hints.Options)
	delete(s.options, "encoding")
	delete(s.options, "totals")
}

// given reports whether an option is not left to the guess.
func (s *Source) given(option string) bool { return s.sample.hints.Options[option] != "" }

// dialect is sniff within the hints.
func (in *sample) dialect() dialect {
	head, options := in.head(), in.hints.Options
	if comment := options["comment"]; comment != "" {
		head = slices.DeleteFunc(head, func(line string) bool {
			return strings.HasPrefix(line, comment) && !strings.HasPrefix(line, "#Fields:")
		})
	}
	d := sniff(head)
	if delimiter := options["delimiter"]; delimiter != "" && !d.w3c {
		if d = tabulate(head, rune(delimiter[0]), 2); d.rows == 0 {
			d = tabulate(head, rune(delimiter[0]), 1)
		}
	}
	if header, err := strconv.ParseBool(options["header"]); err == nil {
		d.header = header
	}
	if !d.header && d.extra != "" {
		d.first = append(d.first, "")
		d.extra, d.padded = "", true
	}
	return d
}
