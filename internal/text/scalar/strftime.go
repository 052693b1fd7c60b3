package scalar

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// directive is a part of a strftime layout: a letter after %, or fixed text.
type directive struct {
	letter byte   // 0 for text
	text   string // if letter is 0
	digits int    // of a number or a fraction
	pad    byte   // fills a number up to digits; 0 leaves it short
	colon  bool   // %:z
}

const (
	knownLetters   = "YymdejHkIlMSfpzZaAbBsuwGVUW"
	unreadLetters  = "GVUW" // weeks, which only formatting knows
	directivesHint = "the directives are %Y %y %m %d %e %j %H %k %I %l %M %S %f %3f %9f %p %z %:z %Z %a %A %b %B %s %u %w %G %V %U %W %F %T %R %D %n %t %%"
)

var (
	shorthands = map[byte]string{'F': "%Y-%m-%d", 'T': "%H:%M:%S", 'R': "%H:%M", 'D': "%m/%d/%y", 'h': "%b", 'n': "\n", 't': "\t"}
	// widths has the directives that are numbers.
	widths = [128]int{'Y': 4, 'G': 4, 'j': 3, 'u': 1, 'w': 1, 'y': 2, 'm': 2, 'd': 2, 'e': 2, 'H': 2, 'k': 2, 'I': 2, 'l': 2, 'M': 2, 'S': 2, 'V': 2, 'U': 2, 'W': 2}
)

// splitStrftime appends the parts of a layout. The error names an unknown directive.
func splitStrftime(parts []directive, layout string) ([]directive, error) {
	for layout != "" {
		text, rest, found := strings.Cut(layout, "%")
		if text != "" {
			parts = append(parts, directive{text: text})
		}
		if !found {
			break
		}
		var flag, letter byte
		layout = rest
		if layout != "" && strings.IndexByte("-_:369", layout[0]) >= 0 {
			flag, layout = layout[0], layout[1:]
		}
		if layout != "" {
			letter, layout = layout[0], layout[1:]
		}
		switch d, ok := newDirective(flag, letter); {
		case ok:
			parts = append(parts, d)
		case flag == 0 && letter == '%':
			parts = append(parts, directive{text: "%"})
		case flag == 0 && shorthands[letter] != "":
			parts, _ = splitStrftime(parts, shorthands[letter])
		default:
			return nil, fmt.Errorf("has the unknown directive %q", "%"+rest[:len(rest)-len(layout)])
		}
	}
	return parts, nil
}

func newDirective(flag, letter byte) (d directive, ok bool) {
	if strings.IndexByte(knownLetters, letter) < 0 {
		return d, false
	}
	d = directive{letter: letter, digits: widths[letter], pad: '0'}
	switch {
	case flag == '-' && d.digits > 0:
		d.pad = 0
	case flag == '_' && d.digits > 0, flag == 0 && strings.IndexByte("ekl", letter) >= 0:
		d.pad = ' '
	case flag == ':' && letter == 'z':
		d.colon = true
	case flag == 0 && letter == 'f':
		d.digits = 6
	case flag-'0' <= 9 && letter == 'f':
		d.digits = int(flag - '0')
	case flag != 0:
		return d, false
	}
	return d, true
}

// goSpelling has the directives that are not numbers and that package time can write.
var goSpelling = [128]string{'p': "PM", 'z': "-0700", 'Z': "MST", 'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January"}

// append writes a part of t. wall is the same reading of the clock in UTC, which spares each number a search in the zone.
func (d *directive) append(dst []byte, t, wall time.Time) []byte {
	switch {
	case len(d.text) == 1:
		return append(dst, d.text[0])
	case d.letter == 0:
		return append(dst, d.text...)
	case d.colon:
		return t.AppendFormat(dst, "-07:00")
	case d.letter == 's':
		return strconv.AppendInt(dst, t.Unix(), 10)
	case goSpelling[d.letter] != "":
		return t.AppendFormat(dst, goSpelling[d.letter])
	}
	n := d.number(wall)
	if d.digits == 2 && d.pad == '0' {
		return append(dst, byte('0'+n/10), byte('0'+n%10))
	}
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	for limit, k := 10, 1; k < d.digits && d.pad != 0; limit, k = 10*limit, k+1 {
		if n < limit {
			dst = append(dst, d.pad)
		}
	}
	return strconv.AppendInt(dst, int64(n), 10)
}

func (d *directive) number(t time.Time) int {
	switch d.letter {
	case 'Y':
		return t.Year()
	case 'y':
		return (t.Year()%100 + 100) % 100
	case 'm':
		return int(t.Month())
	case 'd', 'e':
		return t.Day()
	case 'j':
		return t.YearDay()
	case 'H', 'k':
		return t.Hour()
	case 'I', 'l':
		return (t.Hour()+11)%12 + 1
	case 'M':
		return t.Minute()
	case 'S':
		return t.Second()
	case 'f':
		return t.Nanosecond() / nanosPerDigit[d.digits]
	case 'u':
		return (int(t.Weekday())+6)%7 + 1
	case 'w':
		return int(t.Weekday())
	case 'U':
		return (t.YearDay() + 6 - int(t.Weekday())) / 7
	case 'W':
		return (t.YearDay() + 6 - (int(t.Weekday())+6)%7) / 7
	}
	year, week := t.ISOWeek()
	if d.letter == 'G' {
		return year
	}
	return week
}

// nanosPerDigit is the unit of a fraction of a second, by its number of digits.
var nanosPerDigit = [10]int{1e9, 1e8, 1e7, 1e6, 1e5, 1e4, 1e3, 100, 10, 1}

var errMisfit = errors.New("the time does not fit the layout")

// strptime is a text that is being parsed, and the fields so far.
type strptime struct {
	rest   string
	failed bool

	year, month, day, yearDay    int
	hour, minute, second, nanos  int
	offset                       int // seconds east of UTC
	unix                         int64
	twelve, afternoon, sinceZero bool // the layout has %I, the text PM, the layout %s
}

// parseStrftime is as lenient as C and Python: a number needs no leading zeros, names may have any case,
// and a space stands for any number of them.
func parseStrftime(parts []directive, s string) (_ time.Time, eastSeconds int, _ error) {
	p := strptime{rest: s, month: 1, day: 1}
	for i := range parts {
		p.read(&parts[i])
		if p.failed {
			return time.Time{}, 0, errMisfit
		}
	}
	if p.twelve {
		p.hour %= 12
		if p.afternoon {
			p.hour += 12
		}
	}
	t := time.Date(p.year, time.Month(p.month), p.day, p.hour, p.minute, p.second, p.nanos, time.UTC)
	exists := t.Day() == p.day
	if p.yearDay > 0 {
		t = t.AddDate(0, 0, p.yearDay-t.YearDay())
		exists = exists && t.Year() == p.year
	}
	switch {
	case p.rest != "" || !exists:
		return time.Time{}, 0, errMisfit
	case p.sinceZero:
		return time.Unix(p.unix, int64(p.nanos)).UTC(), 0, nil
	}
	return t.Add(-time.Duration(p.offset) * time.Second), p.offset, nil
}

func (p *strptime) read(d *directive) {
	if d.pad == ' ' {
		p.skip(" ")
	}
	switch d.letter {
	case 0:
		p.text(d.text)
	case 'Y':
		p.year = p.number(4, 4, 0, 9999)
	case 'y':
		p.year = 1969 + (p.number(2, 2, 0, 99)+31)%100
	case 'm':
		p.month = p.number(1, 2, 1, 12)
	case 'd', 'e':
		p.day = p.number(1, 2, 1, 31)
	case 'j':
		p.yearDay = p.number(1, 3, 1, 366)
	case 'H', 'k':
		p.hour = p.number(1, 2, 0, 23)
	case 'I', 'l':
		p.hour, p.twelve = p.number(1, 2, 1, 12), true
	case 'M':
		p.minute = p.number(1, 2, 0, 59)
	case 'S':
		p.second = p.number(1, 2, 0, 59)
	case 'f':
		before := len(p.rest)
		n := p.number(1, 9, 0, 1e9)
		p.nanos = n * nanosPerDigit[before-len(p.rest)]
	case 'p':
		p.afternoon = p.skip("PM")
		p.failed = !p.afternoon && !p.skip("AM")
	case 'z':
		p.zone()
	case 'a', 'A':
		p.name(0, 6, func(i int) string { return time.Weekday(i).String() })
	case 'b', 'B':
		p.month = p.name(1, 12, func(i int) string { return time.Month(i).String() })
	case 'u', 'w':
		p.number(1, 1, 0, 7)
	case 's':
		p.seconds()
	default:
		p.failed = true
	}
}

// skip reads a prefix in any case, and reports whether it was there.
func (p *strptime) skip(prefix string) bool {
	found := len(p.rest) >= len(prefix) && strings.EqualFold(p.rest[:len(prefix)], prefix)
	if found {
		p.rest = p.rest[len(prefix):]
	}
	return found
}

func (p *strptime) text(want string) {
	for want != "" && !p.failed {
		switch {
		case p.rest == "" || p.rest[0] != want[0]:
			p.failed = true
		case want[0] == ' ':
			p.rest, want = strings.TrimLeft(p.rest, " "), strings.TrimLeft(want, " ")
		default:
			p.rest, want = p.rest[1:], want[1:]
		}
	}
}

// number reads from fewest to most digits, which must make a number from low to high.
func (p *strptime) number(fewest, most, low, high int) (n int) {
	i := 0
	for ; i < min(most, len(p.rest)) && p.rest[i]-'0' <= 9; i++ {
		n = 10*n + int(p.rest[i]-'0')
	}
	p.rest, p.failed = p.rest[i:], p.failed || i < fewest || n < low || n > high
	return n
}

// name reads a name or its first three letters, and returns its number.
func (p *strptime) name(first, last int, nameOf func(int) string) int {
	for i := first; i <= last; i++ {
		if name := nameOf(i); p.skip(name) || p.skip(name[:3]) {
			return i
		}
	}
	p.failed = true
	return 0
}

// zone reads Z, +01, +0100 or +01:00.
func (p *strptime) zone() {
	if p.skip("Z") {
		return
	}
	west := p.skip("-")
	p.failed = !west && !p.skip("+")
	p.offset = 3600 * p.number(2, 2, 0, 23)
	if p.skip(":") || p.rest != "" && p.rest[0]-'0' <= 9 {
		p.offset += 60 * p.number(2, 2, 0, 59)
	}
	if west {
		p.offset = -p.offset
	}
}

// seconds reads the seconds since 1970. Eleven digits reach the year 5138.
func (p *strptime) seconds() {
	negative := p.skip("-")
	p.unix, p.sinceZero = int64(p.number(1, 11, 0, 1e11)), true
	if negative {
		p.unix = -p.unix
	}
}
