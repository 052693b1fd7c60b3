package infer

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/operators/columnar"
)

// Time is a source's event time, and what the check saw of it.
type Time struct {
	Field string // the column; "" if the time is parsed from a log line
	Local bool   // the times name no zone

	First, Last time.Time     // the earliest and the latest, except misdated ones
	Disorder    time.Duration // the most that a row lags behind an earlier one of its partition

	expr     string
	clock    *Column // the time of day, if Field is only a date
	ofRecord bool    // Field holds the record's timestamp
}

var timestamp = columnar.Type{Kind: columnar.Timestamp}

// timeWords are the words that name a time.
var timeWords = []string{"timestamp", "time", "ts", "at", "datetime", "date", "created", "day", "epoch", "when", "t", "updated"}

// layouts are the values of time_format to try. Of two that fit equally, the earlier wins.
var layouts = func() []string {
	all := []string{accessLayout, time.RFC1123Z, "Mon, 02 Jan 2006 15:04:05 GMT", time.ANSIC, time.RubyDate}
	for _, date := range []string{
		"2.1.2006", "02.01.06", "2/1/2006", "1/2/2006", "2/1/06", "1/2/06", "2-1-2006", "1-2-2006", "2006.01.02", "2006-01-02",
		"2 Jan 2006", "2-Jan-2006", "2-Jan-06", "2 January 2006", "Jan 2, 2006", "Jan 2 2006", "January 2, 2006",
	} {
		all = append(all, date)
		for _, clock := range []string{"15:04", "15:04:05", "15:04:05 -0700", "15:04:05Z07:00", "3:04 PM", "3:04:05 PM"} {
			all = append(all, date+" "+clock, date+", "+clock)
		}
	}
	return all
}()

var (
	zoned       = regexp.MustCompile(`(?i)\d ?(Z|UTC|GMT)$|:\d\d([.,]\d+)? ?[+-]\d\d|^\d{9,10}(\d{3})*(\.\d+)?$`)
	compactDate = regexp.MustCompile(`^(19|20)\d\d[01]\d[0-3]\d(\d{4}|\d{6})?$`)
)

// findTimes finds the columns of times and chooses the event time. A few bad values do not
// disqualify the event time: the check reports their rows.
func (s *Source) findTimes() {
	var times []*Column
	candidates := s.byPromise()
	for _, c := range candidates {
		switch {
		case len(c.Values) == 0 || c.Type.Kind == columnar.JSON:
		case c.Type.Kind != columnar.Timestamp && slices.ContainsFunc(c.Values, isNumber):
			s.findUnixTime(c)
		case c.Type.Kind == columnar.String || c.Type.Kind == columnar.Timestamp:
			s.findTextTime(c, len(times) == 0 || s.skips(c))
		}
		if c.Type.Kind == columnar.Timestamp {
			times = append(times, c)
		}
	}
	s.findSerialDates()
	s.findDates(times)
	for _, c := range candidates {
		if c.isTime() && s.yieldsToRecordTime(c) {
			s.note(Finding{Kind: ChosenTime, remedy: correctTime}, "the {time} is that of the records, because fewer than a tenth have %s", c.Name())
			continue
		}
		if c.isTime() {
			s.Time = c.asEventTime()
			s.Time.Local = !zoned.MatchString(c.Values[0])
			s.addClock(c)
			break
		}
		if s.findZoneNameTime(c) {
			break
		}
	}
	if s.Time == nil {
		if i := slices.IndexFunc(s.Columns, func(c *Column) bool {
			return len(c.Values) > 0 && c.Named(timeWords...) && !c.SerialDate && !c.isTime()
		}); i >= 0 {
			s.note(Finding{Kind: PossibleTime, remedy: inTimeExpr},
				"found no {time}: %s has values such as %.40q; if they are times, convert them", s.Columns[i].Name(), s.Columns[i].Values[0])
		}
		return
	}
	if i := slices.IndexFunc(times, func(c *Column) bool { return c.Name() != s.Time.Field }); i >= 0 {
		s.noteOtherTime(times[i])
	}
}

func (s *Source) noteOtherTime(c *Column) {
	s.note(Finding{Kind: ChosenTime, remedy: chooseTime}, "the {time} is %s, but %s holds times too", s.Time.Field, c.Name())
}

// yieldsToRecordTime reports whether too few of a queried topic's records have a column for it to be their time.
func (s *Source) yieldsToRecordTime(c *Column) bool {
	return s.query && s.Topic != "" && 10*s.valueCount(c) < s.mostValues()
}

// TimeInDoubt reports whether a survey could choose another event time. gaps means that some row lacks the present one.
func (s *Source) TimeInDoubt(gaps bool) bool {
	chosen := s.sampledTime()
	if chosen == nil {
		return s.sampledRecordTime() && slices.ContainsFunc(s.Columns, (*Column).mayBeTime)
	}
	return gaps && (s.Format == "json" || s.Topic != "") || slices.ContainsFunc(s.Columns, func(c *Column) bool {
		return c.mayBeTime() && !s.InEventTime(c) && (gaps || s.mayOutrank(c, chosen))
	})
}

// mayOutrank reports whether a column would be preferred to one without gaps, if a later row had a time of day in it.
func (s *Source) mayOutrank(c, chosen *Column) bool {
	rest := func(c *Column) []int { return []int{-s.valueCount(c), c.timeWordRank(), slices.Index(s.Columns, c)} }
	atBest := slices.Concat(s.nameFlaws(c), []int{flaw(false)}, rest(c))
	return slices.Compare(atBest, slices.Concat(s.timeFlaws(chosen), rest(chosen))) < 0
}

func (c *Column) mayBeTime() bool {
	return c.isTime() || len(c.Values) == 0 || zoneName.MatchString(c.Values[0]) || len(likelyLayouts(c.Values)) > 0
}

// HasWeakTime reports whether a field that the sample lacks could replace the event time, even if every row has that.
func (s *Source) HasWeakTime() bool {
	chosen := s.sampledTime()
	return s.Format == "json" && (s.sampledRecordTime() || chosen != nil && slices.Max(s.timeFlaws(chosen)) > 0)
}

// sampledRecordTime reports whether a query goes by the time of the records because a part of them has no other.
func (s *Source) sampledRecordTime() bool { return !s.Settled() && s.Topic != "" && s.Time == nil }

// sampledTime returns the column of the event time if a part of the input has decided on it, or else nil.
func (s *Source) sampledTime() *Column {
	if s.Settled() || s.Time == nil {
		return nil
	}
	return s.column(s.Time.Field)
}

// otherTimeWords name a time other than when the row happened, such as when it was handled.
var otherTimeWords = []string{
	"load", "loaded", "ingest", "ingested", "ingestion", "etl", "import", "imported", "export", "exported", "extract", "extracted",
	"insert", "inserted", "processed", "received", "sync", "synced", "fetched", "scraped", "updated", "modified",
	"birth", "expires", "expiry", "due",
}

// byPromise returns the columns in their order as candidates for the event time.
func (s *Source) byPromise() []*Column {
	rows := s.mostValues()
	ranks := map[*Column][]int{}
	for _, c := range s.Columns {
		sparse := 10*s.valueCount(c) < 9*rows
		constant := !s.isLarge() && !slices.ContainsFunc(c.Values, func(v string) bool { return v != c.Values[0] }) && s.clockOf(c) == nil
		ranks[c] = slices.Concat([]int{flaw(sparse), flaw(constant)}, s.timeFlaws(c), []int{-s.valueCount(c), c.timeWordRank()})
	}
	return slices.SortedStableFunc(slices.Values(s.Columns), func(a, b *Column) int { return slices.Compare(ranks[a], ranks[b]) })
}

func (c *Column) timeWordRank() int {
	if i := slices.IndexFunc(timeWords, func(w string) bool { return c.Named(w) }); i >= 0 {
		return i
	}
	return len(timeWords)
}

// valueCount returns how many rows have a value of a column: in the survey if there is one, or else in the sample.
func (s *Source) valueCount(c *Column) int {
	if s.Guessed() && s.sample.survey != nil {
		return c.surveyed
	}
	return len(c.Values)
}

// mostValues returns the highest valueCount, which stands for the number of rows.
func (s *Source) mostValues() (most int) {
	for _, c := range s.Columns {
		most = max(most, s.valueCount(c))
	}
	return most
}

// timeFlaws ranks a candidate for the event time by its name and notation, the gravest flaw first.
func (s *Source) timeFlaws(c *Column) []int {
	onlyDays := !slices.ContainsFunc(c.Values, func(v string) bool { return !midnight.MatchString(v) }) && s.clockOf(c) == nil
	if s.isLarge() {
		onlyDays = onlyDays && len(c.Values) > 0 && !slices.ContainsFunc(c.Values, withClock.MatchString)
	}
	return append(s.nameFlaws(c), flaw(onlyDays))
}

func (s *Source) nameFlaws(c *Column) []int {
	return []int{flaw(s.InEnvelope(c)), flaw(c.Named(otherTimeWords...))}
}

func flaw(has bool) int {
	if has {
		return 1
	}
	return 0
}

func isNumber(text string) bool {
	k := literalKind(text)
	return k == columnar.Int64 || k == columnar.Float64
}

// findUnixTime makes a column of numbers a time if both its name and its values suggest one.
func (s *Source) findUnixTime(c *Column) {
	if len(c.Values) == 0 || !c.Named(timeWords...) || c.Named("id") || c.seemsDuration() {
		return
	}
	typical := slices.Sorted(slices.Values(c.Values))[len(c.Values)/2]
	typ := timestamp
	layout := s.options["time_format"]
	if unit, ok := unixUnit(typical); ok {
		typ.Unit = unit
	} else if !compactDate.MatchString(typical) {
		return
	} else if minutes := "200601021504"; len(typical) == len(minutes) {
		if layout = cmp.Or(layout, minutes); layout != minutes {
			return
		}
	}
	if t := s.try(c, typ, "time_format", layout); t.fits() {
		s.setTime(c, t, layout)
	}
}

// seemsDuration reports whether a name such as response_time means a length of time. A unit does not tell.
func (c *Column) seemsDuration() bool {
	return c.Named("time") && c.Named("response", "elapsed", "duration", "latency", "cpu", "wait", "idle", "total", "taken", "spent", "avg")
}

// unixUnit returns the unit in which a number is a time from 1998 to 2099.
func unixUnit(number string) (columnar.Unit, bool) {
	n, _ := strconv.ParseFloat(number, 64)
	for _, unit := range []columnar.Unit{columnar.Second, columnar.Millisecond, columnar.Microsecond, columnar.Nanosecond} {
		if n >= 9e8 && n < 4.1e9 {
			return unit, true
		}
		n /= 1000
	}
	return 0, false
}

// findTextTime makes a column of text a time if a layout fits. A source has one time_format, so the
// first column that needs one decides.
func (s *Source) findTextTime(c *Column, tolerant bool) {
	c.Type.Kind = columnar.String
	layout, rival := s.options["time_format"], ""
	best := s.try(c, timestamp, "time_format", layout)
	if layout == "" && !best.fits() {
		for _, l := range likelyLayouts(slices.Concat(best.rejected[:min(len(best.rejected), 3)], c.Values)) {
			if t := s.try(c, timestamp, "time_format", l); t.decoded > best.decoded {
				best = t
				layout = l
				rival = ""
			} else if t.decoded == best.decoded && layout != "" {
				rival = l
			}
		}
	}
	if best.decoded == 0 || !tolerant && !best.fits() {
		if len(likelyLayouts(c.Values)) > 0 {
			s.note(Finding{Kind: StrayValues, Column: c.Name(), remedy: seeLayouts}, "%s is read as text, because no single time_format fits", c.Name())
		}
		return
	}
	if rival != "" {
		if s.isLikelier(c, rival, layout) {
			layout, rival = rival, layout
		}
		c.eitherOrder = true
		example := c.Values[max(slices.IndexFunc(c.Values, func(v string) bool { return fitsLayout(layout, v) }), 0)]
		at, _ := time.Parse(layout, strings.TrimSpace(example))
		s.note(Finding{Column: c.Name(), remedy: otherLayout, value: rival}, "%s could have the day or the month first; %.40q is read as %s",
			c.Name(), example, at.Format("2 January 2006"))
	}
	s.setTime(c, best, layout)
}

// isLikelier reports whether dates that fit both layouts have the month first. Consecutive days are likelier than months.
func (s *Source) isLikelier(c *Column, monthFirst, dayFirst string) bool {
	if s.isLarge() {
		return (c.seen & notation.Rights).Several() && !(c.seen & notation.Lefts).Several()
	}
	return span(c.Values, monthFirst) < span(c.Values, dayFirst)
}

func (s *Source) setTime(c *Column, t trial, layout string) {
	c.Type = t.typ
	c.strays = !t.fits()
	if layout != "" {
		s.options["time_format"] = layout
	}
}

// likelyLayouts returns the layouts that fit one of the first values.
func likelyLayouts(values []string) []string {
	return slices.DeleteFunc(slices.Clone(layouts), func(layout string) bool {
		return !slices.ContainsFunc(values[:min(len(values), 5)], func(v string) bool { return fitsLayout(layout, v) })
	})
}

// span returns the time between the earliest and the latest value.
func span(values []string, layout string) time.Duration {
	var seen []time.Time
	for _, v := range values {
		if at, err := time.Parse(layout, strings.TrimSpace(v)); err == nil {
			seen = append(seen, at)
		}
	}
	if len(seen) == 0 {
		return 0
	}
	return slices.MaxFunc(seen, time.Time.Compare).Sub(slices.MinFunc(seen, time.Time.Compare))
}
