package scalar

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/text/calendar"
)

// Errors for text that is no time.
var (
	ErrNotTime  = errors.New("not a time such as 2026-01-31T10:00:00Z")
	ErrDayFirst = errors.New("ambiguous: day or month first?")
)

// PostgreSQL's -infinity and infinity are read as the first and the last time that every format can
// write, as its drivers do. So they compare with other times as they do in the database.
var (
	EarliestTime = calendar.DayNumber(1, 1, 1) * calendar.Day
	LatestTime   = calendar.DayNumber(10000, 1, 1)*calendar.Day - 1
)

// Time reads a time with the year first, truncated to microseconds. If the text names no zone, the
// result is wall time and local is set.
func Time(text []byte) (micros int64, local bool, err error) {
	if t, ok := parseRFC3339(text); ok {
		return t, false, nil
	}
	text = Trim(text)
	p := timeParser{rest: text}
	t := p.date()
	if len(p.rest) == 1 && p.take("Zz") != 0 { // a date in UTC, as java.time writes it
		p.zoned = true
	} else if len(p.rest) > 0 {
		t += p.clock()
	}
	switch {
	case !p.bad && len(p.rest) == 0:
		return t, !p.zoned, nil
	case string(text) == "infinity":
		return LatestTime, false, nil
	case string(text) == "-infinity":
		return EarliestTime, false, nil
	case dayFirst(text):
		return 0, false, ErrDayFirst
	}
	return 0, false, ErrNotTime
}

// LikeDate reports whether n looks like 20260304 or 20260304101500, for years 1900 to 2099. As Unix
// time it would be in 1970 or after 2500 in every unit.
func (n Number) LikeDate() bool {
	m := n.Mantissa
	return n.Plain && !n.Negative && (m >= 1900_01_01 && m <= 2099_12_31 || m >= 1900_01_01_000000 && m < 2099_12_32_000000)
}

// Date returns the wall time that a number such as 20260304 or 20260304101500 spells.
func Date(n uint64) (micros int64, ok bool) {
	clock := int64(0)
	if n > 1e8 {
		clock, n = int64(n%1e6), n/1e6
	}
	year := int(n / 1e4)
	month := int(n / 100 % 100)
	day := int(n % 100)
	hour := clock / 1e4
	minute := clock / 100 % 100
	second := clock % 100
	if month < 1 || month > 12 || day < 1 || day > daysIn(year, month) || hour > 23 || minute > 59 || second > 59 {
		return 0, false
	}
	return calendar.DayNumber(int64(year), int64(month), int64(day))*calendar.Day + (hour*3600+minute*60+second)*calendar.Second, true
}

// dayFirst reports whether s starts with a date such as 04/03/2026, whose order is ambiguous.
func dayFirst(s []byte) bool {
	p := timeParser{rest: s}
	p.number(1, 2)
	sign := p.take("/.-")
	p.number(1, 2)
	again := p.take("/.-")
	p.number(2, 4)
	return !p.bad && sign != 0 && again == sign
}

// timeParser parses a time from left to right. The first missing part sets bad.
type timeParser struct {
	rest  []byte
	bad   bool
	zoned bool // there is a zone
	east  int  // its offset in seconds
}

// number consumes between least and most digits.
func (p *timeParser) number(least, most int) int {
	n, i := 0, 0
	for ; i < len(p.rest) && i < most && p.rest[i]-'0' <= 9; i++ {
		n = n*10 + int(p.rest[i]-'0')
	}
	if i < least {
		p.bad = true
	}
	p.rest = p.rest[i:]
	return n
}

// take consumes and returns the next character if it is in set, and otherwise returns 0.
func (p *timeParser) take(set string) byte {
	if len(p.rest) == 0 || strings.IndexByte(set, p.rest[0]) < 0 {
		return 0
	}
	c := p.rest[0]
	p.rest = p.rest[1:]
	return c
}

// date parses 2026-03-04, 2026/3/4 or 20260304.
func (p *timeParser) date() int64 {
	year := p.number(4, 4)
	sign := p.take("-/")
	short := 1
	if sign == 0 {
		short = 2
	}
	month := p.number(short, 2)
	if p.take("-/") != sign {
		p.bad = true
	}
	day := p.number(short, 2)
	if p.bad || month < 1 || month > 12 || day < 1 || day > daysIn(year, month) {
		p.bad = true
		return 0
	}
	return calendar.DayNumber(int64(year), int64(month), int64(day)) * calendar.Day
}

// clock parses the time of day, such as T10:15, 10:15:00.25 +0100 or T101500Z.
func (p *timeParser) clock() int64 {
	if p.take("Tt ") == 0 {
		p.bad = true
	}
	hour := p.number(2, 2)
	second := 0
	micros := int64(0)
	colon := p.take(":")
	minute := p.number(2, 2)
	if len(p.rest) > 0 && (colon == 0 && p.rest[0]-'0' <= 9 || colon != 0 && p.take(":") != 0) {
		second = p.number(2, 2)
		if p.take(".,") != 0 {
			micros = p.fraction()
		}
	}
	if hour > 23 || minute > 59 || second > 59 {
		p.bad = true
	}
	p.east = p.zone()
	return int64(hour*3600+minute*60+second-p.east)*calendar.Second + micros
}

func (p *timeParser) fraction() (micros int64) {
	scale, i := int64(calendar.Second), 0
	for ; i < len(p.rest) && p.rest[i]-'0' <= 9; i++ {
		scale /= 10
		micros += int64(p.rest[i]-'0') * scale
	}
	if i == 0 {
		p.bad = true
	}
	p.rest = p.rest[i:]
	return micros
}

// zone parses the rest as an offset in seconds east: nothing, Z, UTC, +01, +0100 or +01:00. It
// ignores a Java-style zone name in brackets after the offset.
func (p *timeParser) zone() int {
	if p.take(" ") != 0 && len(p.rest) == 0 {
		p.bad = true
	}
	p.zoned = len(p.rest) > 0
	if name := strings.ToUpper(alias(p.rest)); name == "" || name == "Z" || name == "UTC" || name == "GMT" {
		p.rest = nil
		return 0
	}
	sign := p.take("+-")
	if sign == 0 {
		p.bad = true
	}
	hour, minute := p.number(2, 2), 0
	if p.take(":") != 0 || len(p.rest) > 0 && p.rest[0]-'0' <= 9 {
		minute = p.number(2, 2)
	}
	if hour > 23 || minute > 59 {
		p.bad = true
	}
	if len(p.rest) > 2 && p.rest[0] == '[' && p.rest[len(p.rest)-1] == ']' {
		p.rest = nil
	}
	if sign == '-' {
		return -(hour*3600 + minute*60)
	}
	return hour*3600 + minute*60
}
