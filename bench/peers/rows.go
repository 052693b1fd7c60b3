package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// rows holds the results of a side, in no order. Of several records with one key the last counts,
// and none if that is a tombstone.
type rows struct {
	side string
	// horizonMs is the time of the last events. Only some sides write the windows that stay open then.
	horizonMs int64
	latest    map[string]string // by key, until finish
	counts    map[string]int    // by normal form
	total     int
	err       error
}

func newRows(side string, horizonMs int64) *rows {
	return &rows{side: side, horizonMs: horizonMs, latest: map[string]string{}, counts: map[string]int{}}
}

func (r *rows) add(key, value []byte) {
	switch {
	case key == nil:
		r.count(string(value))
	case value == nil:
		delete(r.latest, string(key))
	default:
		r.latest[string(key)] = string(value)
	}
}

// finish ends the adding. No results are an error, since they would prove nothing.
func (r *rows) finish() error {
	for _, row := range r.latest {
		r.count(row)
	}
	r.latest = nil
	if r.err == nil && r.total == 0 {
		return errors.New("no results; try more -rows")
	}
	return r.err
}

// compare returns an error that shows a row, unless both have the same.
func (r *rows) compare(other *rows) error {
	var errs []error
	for _, pair := range [][2]*rows{{r, other}, {other, r}} {
		a, b := pair[0], pair[1]
		differ, least := 0, ""
		for row, n := range a.counts {
			if n > b.counts[row] {
				differ += n - b.counts[row]
				if least == "" || row < least {
					least = row
				}
			}
		}
		if differ > 0 {
			errs = append(errs, fmt.Errorf("%d of %d rows of %s are missing in %s, such as %s", differ, a.total, a.side, b.side, least))
		} else if a.total == b.total {
			break
		}
	}
	return errors.Join(errs...)
}

// count adds a flat JSON object in its normal form, which has sorted members and one notation for each value.
func (r *rows) count(row string) {
	members := make([]string, 0, 20)
	for rest := strings.Trim(row, "{}\n"); rest != ""; {
		var name, value string
		name, rest, _ = strings.Cut(rest, ":")
		value, rest = cutValue(rest)
		if value == "" {
			r.err = fmt.Errorf("a result is not a flat JSON object: %s", row)
			return
		}
		value = normal(value)
		if name == `"window_end"` {
			if ms, _ := strconv.ParseInt(value, 10, 64); ms > r.horizonMs {
				return
			}
		}
		members = append(members, name+":"+value)
	}
	slices.Sort(members)
	r.counts[strings.Join(members, ",")]++
	r.total++
}

// cutValue cuts text around the first comma outside quotes.
func cutValue(text string) (value, rest string) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			return text[:i], text[i+1:]
		}
	}
	return text, ""
}

// normal writes a time as Unix milliseconds, and a number without an exponent or trailing zeros.
func normal(value string) string {
	if value[0] != '"' && strings.ContainsAny(value, ".E") {
		if f, err := strconv.ParseFloat(value, 64); err == nil {
			return strconv.FormatFloat(f, 'f', -1, 64)
		}
	}
	if len(value) > 20 && value[5] == '-' {
		if t, err := time.Parse(time.RFC3339, strings.Replace(strings.Trim(value, `"Z`), " ", "T", 1)+"Z"); err == nil {
			return strconv.FormatInt(t.UnixMilli(), 10)
		}
	}
	return value
}
