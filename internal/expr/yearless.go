package expr

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
)

// yearless is parse_time for a layout without a year, such as syslog's.
//
// The year cannot come from the wall clock, or a replay would give other times. A row alone gets
// the given year, or the first that puts it at or after since. A row of a log (see Eval.Follow)
// gets the year of the latest time so far, or the year before or after if it would otherwise be
// more than rollOver away.
type yearless struct {
	layout scalar.Layout
	zone   *time.Location // UTC if the layout has an offset
	year   int64          // 0 if the call has since
}

const (
	// rollOver is nine months rather than six, so that one line from a host whose clock was reset
	// to 1 January does not move the rest of a summer's log into the next year.
	rollOver = 275 * usPerDay
	// earliestLate is how far before the start a line out of order can be. Beyond that, a long
	// pause in the log is likelier.
	earliestLate = 7 * usPerDay
)

// Follow declares that the next rows continue a log, whose latest time so far is latest, or
// columnar.MinTime at its start. Times without a year then roll over at New Year.
func (e *Eval) Follow(latest int64) { e.follows, e.latest = true, latest }

func bindInYear(consts []value, zone *time.Location, named bool) (kernel, *argError) {
	k, fault := newYearless(consts[1].s, zone, named)
	if k.year = consts[2].i; fault == nil && (k.year < 1 || k.year > 9999) {
		fault = &argError{2, "the year must be from 1 to 9999", ""}
	}
	return perEval(k.reader), fault
}

func bindSince(consts []value, zone *time.Location, named bool) (kernel, *argError) {
	k, fault := newYearless(consts[1].s, zone, named)
	return perEval(k.reader), fault
}

func newYearless(text string, zone *time.Location, named bool) (*yearless, *argError) {
	layout, fault := checkParseLayout(text, named, true)
	if layout.HasOffset() {
		zone = time.UTC
	}
	return &yearless{layout: layout, zone: zone}, fault
}

// reader returns the kernel of an Eval.
func (k *yearless) reader(e *Eval) kernel {
	clock, p := calendar.NewClock(k.zone), timeParser{layout: k.layout}
	if k.year == 0 {
		return fn2[string, int64, int64](func(s string, since int64) (int64, error) { return k.read(e, &clock, &p, s, since) })
	}
	newYear := clock.Reach(calendar.DayNumber(k.year, 1, 1) * usPerDay)
	return fn1[string, int64](func(s string) (int64, error) { return k.read(e, &clock, &p, s, newYear) })
}

func (k *yearless) read(e *Eval, clock *calendar.Clock, p *timeParser, s string, since int64) (int64, error) {
	parsed, err := p.parse(s) // into the year 0, a leap year
	if err != nil {
		return 0, err
	}
	in := func(year int64) int64 { return clock.Instant(parsed.AddDate(int(year), 0, 0).UnixMicro()) }
	// A log that has not reached since was read with another year, which has been corrected.
	follows := e.follows && e.latest >= since-earliestLate && e.latest <= scalar.LatestTime
	near := since
	if follows {
		near = e.latest
	}
	year, _ := yearOf(clock.Read(near))
	switch t := in(year); {
	case !follows && k.year == 0 && t < since, follows && t < near-rollOver:
		year++
	case follows && t > near+rollOver && in(year-1) >= since-earliestLate:
		year--
	}
	if parsed.AddDate(int(year), 0, 0).Day() != parsed.Day() {
		return 0, fmt.Errorf("%q: the year %d has no such day", clip(s, 60), year)
	}
	t := in(year)
	e.latest = max(e.latest, t)
	return t, nil
}
