package pgsink

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// The modifier of an interval has its precision in the low 16 bits, and above them a bit for each field that it keeps.
const (
	fieldMonth  = 1 << 1
	fieldDay    = 1 << 3
	fieldHour   = 1 << 10
	fieldMinute = 1 << 11
	fieldSecond = 1 << 12
)

// moneySample takes pg.Column.Money apart: what precedes the number, the separator of groups, the point, the
// decimal places, and what follows.
var moneySample = regexp.MustCompile(`^(\D*)1\d*(\D*).*7(?:(\D)(0+))?(\D*)$`)

// exactForm returns the texts that a column keeps as they are, if the server would round or cut others without
// an error. They include all that it prints for that type, so a copy loses no row. For other columns it returns nil.
func exactForm(c pg.Column) *regexp.Regexp {
	var form string
	switch {
	case c.Type == oidChar:
		form = `[[:ascii:]]?|\\[0-3][0-7]{2}`
	case c.Type == pg.Money:
		form = moneyForm(c.Money)
	case c.Modifier < 0:
		return nil
	case c.Type == oidTime:
		form = `\d\d?:\d\d(:\d\d` + fraction(`.`, int(c.Modifier)) + `)?`
	case c.Type == oidTimetz:
		form = `\d\d?:\d\d(:\d\d` + fraction(`.`, int(c.Modifier)) + `)?([+-][\d:]+|Z)?`
	case c.Type == oidInterval:
		form = intervalForm(c.Modifier>>16, min(int(c.Modifier&0xffff), 6))
	default:
		return nil
	}
	return regexp.MustCompile(`^(` + form + `)$`)
}

func fraction(point string, places int) string {
	return fmt.Sprintf(`(%s\d{0,%d}0*)?`, regexp.QuoteMeta(point), places)
}

// intervalForm allows only zeros in the fields that are smaller than any that is kept.
func intervalForm(fields int32, places int) string {
	kept := func(these int32, form, otherwise string) string {
		if fields&these != 0 {
			return form
		}
		return otherwise
	}
	const clock = fieldHour | fieldMinute | fieldSecond
	units := `years?` + kept(clock|fieldDay|fieldMonth, `|mons?`, ``) + kept(clock|fieldDay, `|days?`, ``)
	return fmt.Sprintf(`([+-]?\d+ (%s) ?)*([+-]?%s:%s:%s)?`, units,
		kept(clock, `\d+`, `00`), kept(fieldMinute|fieldSecond, `\d\d`, `00`), kept(fieldSecond, `\d\d`+fraction(`.`, places), `00`))
}

// moneyForm follows the server's locale, by which it would read 1,50 as 150.
func moneyForm(sample string) string {
	found := moneySample.FindStringSubmatch(sample)
	if found == nil {
		return `-?\d+`
	}
	signs := `([^\d.,]|` + regexp.QuoteMeta(strings.TrimSpace(found[1]+found[5])) + `)*`
	form := signs + `\d+(` + regexp.QuoteMeta(found[2]) + `\d{3,})*`
	if found[3] != "" {
		form += fraction(found[3], len(found[4]))
	}
	return form + signs
}
