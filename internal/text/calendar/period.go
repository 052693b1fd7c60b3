package calendar

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/duration"
)

// Unit is what a Period is counted in.
type Unit string

// The units of periods. The length of the calendar's depends on the date and the zone.
const (
	Elapsed Unit = "us"   // microseconds, whatever the clock reads
	Wall    Unit = "wall" // microseconds as the zone's clock counts them; no text is read as such
	Days    Unit = "d"
	Weeks   Unit = "w"
	Months  Unit = "mo"
	Years   Unit = "y"
)

// Period is a length of time: 90m is elapsed time, 1d a day of the calendar.
type Period struct {
	Count int64
	Unit  Unit
}

var unitNames = map[string]Unit{
	"d": Days, "day": Days, "days": Days,
	"w": Weeks, "week": Weeks, "weeks": Weeks,
	"mo": Months, "month": Months, "months": Months,
	"y": Years, "year": Years, "years": Years,
}

// longest is the highest count of each unit, 290 years.
var longest = map[Unit]int64{Days: 106_751, Weeks: 15_250, Months: 3_480, Years: 290}

// ErrFine means that a period is not a whole number of microseconds.
var ErrFine = errors.New("finer than a microsecond")

// ParsePeriod reads a whole number of days (d), weeks (w), months (mo) or years (y), or
// else a duration: 1d12h and 0.5d are elapsed time. Its errors are those of package
// duration, and ErrFine.
func ParsePeriod(text string) (Period, error) {
	text = strings.TrimSpace(text)
	name := strings.TrimLeft(text, "0123456789")
	number := text[:len(text)-len(name)]
	if unit, ok := unitNames[strings.ToLower(strings.TrimSpace(name))]; ok && number != "" {
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil || n > longest[unit] {
			return Period{}, duration.ErrRange
		}
		return Period{n, unit}, nil
	}
	d, err := duration.Parse(text)
	if err == nil && d%time.Microsecond != 0 {
		err = ErrFine
	}
	return Period{d.Microseconds(), Elapsed}, err
}

func (p Period) String() string {
	switch {
	case p.Unit == Elapsed, p.Unit == Wall:
		return (time.Duration(p.Count) * time.Microsecond).String()
	case p.Unit == Months && p.Count%12 == 0:
		p = Period{p.Count / 12, Years}
	}
	return fmt.Sprintf("%d%s", p.Count, p.Unit)
}

// In converts the period to the largest unit of constant length in the zone: microseconds,
// days or months. In UTC all days are equally long.
func (p Period) In(zone *time.Location) Period {
	switch p.Unit {
	case Years:
		return Period{p.Count * 12, Months}
	case Weeks:
		p = Period{p.Count * 7, Days}
	}
	if p.Unit == Days && isUTC(zone) {
		return Period{p.Count * Day, Elapsed}
	}
	return p
}

func isUTC(zone *time.Location) bool { return zone == nil || zone == time.UTC }
