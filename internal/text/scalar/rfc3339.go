package scalar

import "github.com/millrace/millrace/internal/text/calendar"

// parseRFC3339 is the fast path of Time, for "2026-01-31T10:00:00.5+01:00". It accepts a space
// for the T and truncates to microseconds.
func parseRFC3339(s []byte) (micros int64, ok bool) {
	if len(s) < len("2006-01-02T15:04:05Z") || s[4] != '-' || s[7] != '-' || s[10]|0x20 != 't' && s[10] != ' ' || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	year := digits(s[0:4])
	month := digits(s[5:7])
	day := digits(s[8:10])
	hour := digits(s[11:13])
	minute := digits(s[14:16])
	second := digits(s[17:19])
	if year < 0 || month < 1 || month > 12 || day < 1 || day > daysIn(year, month) || uint(hour) > 23 || uint(minute) > 59 || uint(second) > 59 {
		return 0, false
	}
	rest := s[19:]
	if rest[0] == '.' {
		i, scale := 1, int64(calendar.Second)
		for ; i < len(rest) && rest[i]-'0' <= 9; i++ {
			scale /= 10
			micros += int64(rest[i]-'0') * scale
		}
		if i == 1 {
			return 0, false
		}
		rest = rest[i:]
	}
	offset, ok := zone(rest)
	if !ok {
		return 0, false
	}
	seconds := int64(hour*3600 + minute*60 + second - offset)
	return calendar.DayNumber(int64(year), int64(month), int64(day))*calendar.Day + seconds*calendar.Second + micros, true
}

// zone reads Z or ±hh:mm as seconds east.
func zone(s []byte) (int, bool) {
	if len(s) == 1 && s[0]|0x20 == 'z' {
		return 0, true
	}
	if len(s) != 6 || s[3] != ':' || s[0] != '+' && s[0] != '-' {
		return 0, false
	}
	h, m := digits(s[1:3]), digits(s[4:6])
	if uint(h) > 23 || uint(m) > 59 {
		return 0, false
	}
	if s[0] == '-' {
		return -(h*3600 + m*60), true
	}
	return h*3600 + m*60, true
}

// digits returns the value of s, or -1 if it contains a non-digit.
func digits(s []byte) int {
	n := 0
	for _, c := range s {
		if c-'0' > 9 {
			return -1
		}
		n = n*10 + int(c-'0')
	}
	return n
}

var monthDays = [...]int{31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}

func daysIn(year, month int) int {
	if month == 2 && year%4 == 0 && (year%100 != 0 || year%400 == 0) {
		return 29
	}
	return monthDays[month-1]
}
