package scalar

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Layout describes how times are written, in Go's notation or strftime's. It is immutable.
type Layout struct {
	text  string
	parts []directive // nil for a Go layout
}

// maxLayoutBytes bounds the work for each time that is read or written.
const maxLayoutBytes = 1 << 10

var hasDirective = regexp.MustCompile(`%[-_]?[A-Za-z]`)

// NewLayout reads a layout. What passes for one of Go's is Go's, even with a percent sign in it. The
// error continues a sentence that begins with the layout, and hint says what to write instead.
func NewLayout(text string) (l Layout, hint string, err error) {
	if len(text) > maxLayoutBytes {
		return l, "", errors.New("is longer than 1 KiB")
	}
	hint, foreign := foreignLayout(text)
	switch {
	case !foreign:
		return Layout{text: text}, "", nil
	case !hasDirective.MatchString(text):
		return l, hint, errors.New("is not a layout of Go or strftime")
	}
	parts, err := splitStrftime(nil, text)
	if err != nil {
		return l, directivesHint, err
	}
	return Layout{text, parts}, "", nil
}

// String returns the layout as it was written.
func (l Layout) String() string { return l.text }

// Append appends t as it reads in its location.
func (l Layout) Append(dst []byte, t time.Time) []byte {
	if l.parts == nil {
		return t.AppendFormat(dst, l.text)
	}
	wall := t.UTC()
	if _, east := t.Zone(); east != 0 {
		wall = wall.Add(time.Duration(east) * time.Second)
	}
	for i := range l.parts {
		dst = l.parts[i].append(dst, t, wall)
	}
	return dst
}

// Parse reads a time. Without an offset it is UTC, and without a year in the year 0.
func (l Layout) Parse(s string) (time.Time, error) {
	t, _, err := l.parse(s)
	return t, err
}

// ParseWall is like Parse, but returns the wall time that s shows, whatever its offset.
func (l Layout) ParseWall(s string) (micros int64, err error) {
	t, east, err := l.parse(s)
	return t.Add(time.Duration(east) * time.Second).UnixMicro(), err
}

func (l Layout) parse(s string) (t time.Time, eastSeconds int, err error) {
	if l.parts != nil {
		return parseStrftime(l.parts, s)
	}
	t, err = time.Parse(l.text, s)
	_, eastSeconds = t.Zone()
	return t, eastSeconds, err
}

// Distinguishes reports whether two times look different.
func (l Layout) Distinguishes(a, b time.Time) bool {
	return string(l.Append(nil, a)) != string(l.Append(nil, b))
}

// HasElement reports whether the layout is more than fixed text.
func (l Layout) HasElement() bool {
	return l.has(knownLetters) || l.Distinguishes(time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC), time.Date(2012, 11, 12, 13, 14, 15, 0, time.UTC))
}

// HasYear reports whether the layout shows the year. Both years that it compares begin on the same
// day of the week, and neither is a leap year.
func (l Layout) HasYear() bool {
	return l.Distinguishes(time.Date(2001, 3, 4, 5, 6, 7, 0, time.UTC), time.Date(2007, 3, 4, 5, 6, 7, 0, time.UTC))
}

// HasOffset reports whether the layout fixes the offset from UTC.
func (l Layout) HasOffset() bool {
	return l.Distinguishes(time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC), time.Date(2001, 2, 3, 4, 5, 6, 0, time.FixedZone("", 3600)))
}

// HasZoneName reports whether the layout shows an abbreviation such as CST, which several zones share.
func (l Layout) HasZoneName() bool {
	return l.has("Z") || l.parts == nil && strings.Contains(l.text, "MST")
}

// HasWeek reports whether the layout counts weeks, which Parse does not read.
func (l Layout) HasWeek() bool { return l.has(unreadLetters) }

// CheckHours refuses a layout of strftime by which Parse would read times twelve hours off. Its results are
// like NewLayout's.
func (l Layout) CheckHours() (hint string, err error) {
	switch twelve, half := l.has("Il"), l.has("p"); {
	case half && !twelve:
		return "write %I for the hour to 12, or leave out %p", errors.New("has AM or PM, but no hour to 12")
	case twelve && !half:
		return "add %p, or write %H for the hour to 23", errors.New("has an hour to 12, but no AM or PM")
	}
	return "", nil
}

func (l Layout) has(letters string) bool {
	return slices.ContainsFunc(l.parts, func(d directive) bool { return strings.IndexByte(letters, d.letter) >= 0 })
}
