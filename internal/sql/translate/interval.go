package translate

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Lengths in microseconds. PostgreSQL compares intervals as if each month had 30 days.
const (
	second = 1_000_000
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
	month  = 30 * day
)

// An Interval is a length of time, whose months and days follow the calendar.
type Interval struct{ Months, Days, Micros int64 }

func (v Interval) plus(w Interval) Interval {
	return Interval{v.Months + w.Months, v.Days + w.Days, v.Micros + w.Micros}
}

// times carries the fractions of months into days, and those of days into microseconds. ok is false beyond some 30,000 years.
func (v Interval) times(f float64) (_ Interval, ok bool) {
	months, rest := math.Modf(float64(v.Months) * f)
	carried, carriedRest := math.Modf(math.Round(rest*30*1e6) / 1e6)
	days, rest := math.Modf(float64(v.Days) * f)
	spilled := int64(math.Round((rest + carriedRest) * day))
	micros := math.RoundToEven(float64(v.Micros) * f)
	ok = math.Abs(months)*month+math.Abs(days)*day+math.Abs(micros) < 1e18
	return Interval{int64(months), int64(days+carried) + spilled/day, int64(micros) + spilled%day}, ok
}

// term returns the interval as a constant.
func (v Interval) term() term {
	x := integer(v.Days*day + v.Micros).like(intervalType)
	x.interval = &v
	switch {
	case v.Micros == 0:
		x.Days = onlyDays
	case v.Days == 0:
		x.Days = noDays
	case (v.Days*day+v.Micros)/day == v.Days:
		x.Days = fullDays
	}
	if v.Months != 0 {
		x.months = new(integer(v.Months))
	}
	return x
}

// units has the length of each unit of time, and its other spellings.
var units = map[string]struct {
	Interval
	spellings string
}{
	"microsecond": {Interval{Micros: 1}, "us usec usecs"},
	"millisecond": {Interval{Micros: 1000}, "ms msec msecs"},
	"second":      {Interval{Micros: second}, "s sec secs"},
	"minute":      {Interval{Micros: minute}, "m min mins"},
	"hour":        {Interval{Micros: hour}, "h hr hrs"},
	"day":         {Interval{Days: 1}, "d"},
	"week":        {Interval{Days: 7}, "w"},
	"month":       {Interval{Months: 1}, "mon mons"},
	"quarter":     {Interval{Months: 3}, "qtr"},
	"year":        {Interval{Months: 12}, "y yr yrs"},
	"decade":      {Interval{Months: 120}, "dec decs"},
	"century":     {Interval{Months: 1200}, "c cent centuries"},
	"millennium":  {Interval{Months: 12000}, "mil mils millennia"},
}

// unitName returns the key in units of a word, or else the word in lower case.
func unitName(word string) string {
	word = strings.ToLower(word)
	for name, u := range units {
		if word == name+"s" || strings.Contains(" "+u.spellings+" ", " "+word+" ") {
			return name
		}
	}
	return word
}

var (
	intervalField = regexp.MustCompile(`^([-+]?) *(?:(\d+):([0-5]?\d)(?::([0-5]?\d(?:\.\d+)?))?|(\d+)-(\d+)|(\d+\.?\d*|\.\d+) *([a-z]*))[ ,]*`)
	clockNext     = regexp.MustCompile(`^[-+]?\d+:`)
)

// parseInterval reads PostgreSQL's and ISO 8601's notations. A last number without a unit has the given one.
func parseInterval(s, unit string) (v Interval, ok bool) {
	s, ago := strings.CutSuffix(strings.ToLower(strings.Trim(s, "@ ")), " ago")
	if iso, is := strings.CutPrefix(s, "p"); is {
		date, clock, _ := strings.Cut(iso, "t")
		s = strings.ReplaceAll(date, "m", "mon") + clock
	}
	seen := map[string]bool{}
	ok = s != ""
	add := func(number, unit string) {
		n, _ := strconv.ParseFloat(number, 64) // a missing field is 0
		u, exists := units[unit]
		if u.Months >= 12 { // a fraction of a year is rounded to months
			n, u.Months = math.RoundToEven(n*float64(u.Months)), 1
		}
		part, fits := u.times(n)
		v, ok = v.plus(part), ok && exists && fits && !seen[unit]
		seen[unit] = true
	}
	for s != "" && ok {
		f := intervalField.FindStringSubmatch(s)
		if f == nil {
			return v, false
		}
		switch s = s[len(f[0]):]; {
		case f[2] != "":
			add(f[1]+f[2], "hour")
			add(f[1]+f[3], "minute")
			add(f[1]+f[4], "second")
		case f[5] != "":
			add(f[1]+f[5], "year")
			add(f[1]+f[6], "month")
		case f[8] == "" && clockNext.MatchString(s):
			add(f[1]+f[7], "day")
		case f[8] == "" && s == "":
			add(f[1]+f[7], unit)
		default:
			add(f[1]+f[7], unitName(f[8]))
		}
	}
	if ago {
		v = Interval{-v.Months, -v.Days, -v.Micros}
	}
	return v, ok
}

// readInterval reads a constant text. A unit after the text also cuts off all smaller ones.
func (t *translator) readInterval(x term, unit string) term {
	v, ok := parseInterval(required[string](t, x), cmp.Or(unit, "second"))
	switch u, exists := units[unit]; {
	case !ok || !exists && unit != "":
		return t.invalid(x, intervalType, "INTERVAL '1 day 12 hours'")
	case u.Months > 0:
		v = Interval{Months: v.Months - v.Months%u.Months}
	case u.Days > 0:
		v.Micros = 0
	case u.Micros > second:
		v.Micros -= v.Micros % u.Micros
	}
	return v.term()
}

// textToInterval casts a constant, or the idiom n || ' days'.
func (t *translator) textToInterval(x term) term {
	if x.fixed {
		return t.readInterval(x, "")
	}
	if len(x.joined) == 2 {
		word, _ := known[string](t, x.joined[1])
		if u, ok := units[unitName(strings.TrimSpace(word))]; ok && x.joined[0].isNumber() {
			return t.scaleInterval("*", u.term(), x.joined[0])
		}
	}
	return t.unsupported(t.at, "a cast of computed text to interval", "multiply, as in n * INTERVAL '1 day'")
}

func (t *translator) constantInterval(x term) Interval {
	if x.interval != nil {
		return *x.interval
	}
	micros := required[int64](t, x.micros())
	days := required[int64](t, t.days(x))
	return Interval{required[int64](t, x.monthCount()), days, micros - days*day}
}

// micros returns the days and the time of an interval as a number of microseconds.
func (x term) micros() term {
	x.months, x.interval = nil, nil
	return x.like(integerType)
}

func (x term) monthCount() term {
	if x.months == nil {
		return integer(0)
	}
	return *x.months
}

func asInterval(micros term, days Days) term {
	return micros.like(Type{Interval: true, Days: days})
}

// days returns the days of an interval.
func (t *translator) days(x term) term {
	switch {
	case x.interval != nil:
		return integer(x.interval.Days)
	case x.Days == noDays || x.null:
		return t.build("$1 * 0", x.micros())
	case x.Days == unknownDays:
		return t.unsupported(x.at, "telling the days of "+t.source(x)+" from its hours", "put it in justify_hours(...), or write extract(epoch FROM ...)")
	}
	return t.build("idiv($1, $2)", x.micros(), integer(day))
}

// clock returns the microseconds of an interval without its days.
func (t *translator) clock(x term) term {
	switch {
	case x.interval != nil:
		return integer(x.interval.Micros)
	case x.Days == noDays:
		return x.micros()
	case x.Days == unknownDays:
		return t.days(x)
	}
	return t.infix("%", x.micros(), integer(day))
}

// span returns an interval without months that compares like x, and any other term as it is.
func (t *translator) span(x term) term {
	if x.months == nil {
		return x
	}
	return asInterval(t.folded(t.build("$1 * $2 + $3", *x.months, integer(month), x.micros())), unknownDays)
}

// storable refuses an interval that microseconds cannot express.
func (t *translator) storable(x term) term {
	if x.months != nil {
		return t.unsupported(x.at, "an interval with months or years as a value of its own", "add it to a date, take a field with extract, or cast it to text")
	}
	return x
}

// byParts applies f to terms, and separately to their months if they are intervals that have some.
func (t *translator) byParts(terms []term, f func([]term) term) term {
	if !slices.ContainsFunc(terms, func(x term) bool { return x.months != nil }) {
		return f(terms)
	}
	var micros, months []term
	for _, x := range terms {
		count := x.monthCount()
		if x.months == nil && x.interval == nil { // both parts are null together
			count = t.build("$1 * 0", x.micros())
		}
		micros, months = append(micros, x.micros()), append(months, count)
	}
	out := f(micros)
	out.months = new(f(months))
	return out
}

func (t *translator) addIntervals(op string, a, b term) term {
	if a.interval != nil && b.interval != nil {
		if op == "-" {
			b = t.negateInterval([]term{b})
		}
		sum := a.interval.plus(t.constantInterval(b))
		if _, ok := sum.times(1); ok {
			return sum.term()
		}
		return t.invalid(term{}, intervalType, "one below 30,000 years")
	}
	days := unknownDays
	switch {
	case a.value == int64(0) && a.Days == onlyDays:
		days = b.Days
	case b.value == int64(0) && b.Days == onlyDays, a.Days == b.Days && a.Days != fullDays:
		days = a.Days
	}
	return asInterval(t.byParts([]term{a, b}, func(parts []term) term { return t.infix(op, parts...) }), days)
}

func (t *translator) negateInterval(args []term) term {
	return t.scaleInterval("*", args[0], integer(-1)).like(args[0].Type)
}

// scaleInterval multiplies or divides an interval by a number.
func (t *translator) scaleInterval(op string, x, by term) term {
	if f, ok := known[float64](t, t.toFloat(by)); ok && x.interval != nil && f != 0 {
		if op == "/" {
			f = 1 / f
		}
		if v, ok := x.interval.times(f); ok {
			return v.term()
		}
	}
	days := x.Days
	if days == fullDays {
		days = unknownDays
	}
	switch {
	case op == "*" && by.isWhole():
		return asInterval(t.byParts([]term{x}, func(part []term) term { return t.infix("*", by, part[0]) }), days)
	case days == onlyDays:
		days = fullDays
	}
	by = t.toFloat(by)
	if op == "/" {
		by = t.divisor(by)
	}
	micros := t.infix(op, x.micros(), by)
	if x.months == nil {
		return asInterval(t.toInteger(micros), days)
	}
	if x.value != int64(0) {
		days = unknownDays
	}
	months := t.infix(op, *x.months, by)
	out := asInterval(t.toInteger(t.build("$1 + round($2 % 1 * 30, 6) * $3", micros, months, integer(day))), days)
	out.months = new(t.build("int($1)", months))
	return out
}

func (t *translator) makeInterval(args []term) term {
	out := Interval{}.term()
	for i, unit := range []string{"year", "month", "week", "day", "hour", "minute", "second"}[:len(args)] {
		if n, ok := known[int64](t, args[i]); !ok || n != 0 {
			out = t.addIntervals("+", out, t.scaleInterval("*", units[unit].term(), args[i]))
		}
	}
	return out
}

func (t *translator) justifyHours(args []term) term {
	x := args[0]
	x.Days, x.interval = fullDays, nil
	return x
}

func (t *translator) justifyInterval(args []term) term {
	total := t.span(args[0])
	out := asInterval(t.infix("%", total, integer(month)), fullDays)
	out.months = new(t.build("idiv($1, $2)", total, integer(month)))
	return out
}

// intervalText writes an interval in PostgreSQL's default style, where a positive field after a negative one has a sign.
func (t *translator) intervalText(x term) term {
	const (
		years  = `(abs($1) < 12 ? "" : string(idiv($1, 12)) + (idiv($1, 12) == 1 ? " year " : " years "))`
		months = `($1 % 12 == 0 ? "" : string($1 % 12) + ($1 % 12 == 1 ? " mon " : " mons "))`
		days   = `($2 == 0 ? "" : ($1 < 0 and $2 > 0 ? "+" : "") + string($2) + ($2 == 1 ? " day " : " days "))`
		sign   = `($3 < 0 ? "-" : $2 < 0 or $2 == 0 and $1 < 0 ? "+" : "")`
		clock  = `format("%02d:%02d:%02d", idiv(abs($3), 3600000000), idiv(abs($3), 60000000) % 60, idiv(abs($3), 1000000) % 60)`
		micros = `trimSuffix(trim(format(".%06d", abs($3) % 1000000), "0"), ".")`
	)
	return t.build("trim("+years+" + "+months+" + "+days+` + ($3 == 0 and ($1 != 0 or $2 != 0) ? "" : `+sign+" + "+clock+" + "+micros+"))",
		x.monthCount(), t.days(x), t.clock(x))
}
