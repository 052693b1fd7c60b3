package translate

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// Templates for the microseconds of a timestamp since the full second, and since midnight and 1970 on the zone's clock.
// A filter by the clock recognizes wallMicros by its text; see wallTime in package expr.
const (
	fraction   = `(int($1) - unix($1, "s") * 1000000)`
	timeOfDay  = `((hour($1) * 3600 + minute($1) * 60 + second($1)) * 1000000 + ` + fraction + `)`
	wallMicros = `(int(date($1)) * 86400000000 + ` + timeOfDay + `)`
)

// offset is the template of a timestamp's offset, such as +01:00. A layout needs more than that directive.
const offset = `substr(format_time($1, "%H%:z"), 2)`

// Templates for a year, month, day, hour, minute and second.
const (
	validClock    = `min($4, $5, $6) < 0 or $5 > 59 or $6 > 60 or $4 * 3600 + $5 * 60 + $6 > 86400 ? fail("the time of day does not exist") : `
	clockMicros   = `($4 * 60 + $5) * 60000000 + int(round($6 * 1000000))`
	makeTimestamp = validClock + `date($1, $2, $3) + duration(` + clockMicros + `)`
)

func (t *translator) inUTC() bool { return t.Zone.String() == "UTC" }

func (t *translator) now([]term) term {
	switch {
	case !t.Now.IsZero():
		at := text(t.Now.UTC().Format("2006-01-02T15:04:05.999999Z"))
		at.current = true
		return t.build("timestamp($1)", at)
	case t.Clock:
		return term{Text: Text{Code: "now()"}, Type: timestampType, binds: atom, simple: true, current: true}
	}
	return t.unsupported(t.at, "the current time in this place of a query that keeps running",
		"compare a row's time with it in WHERE or HAVING, as in at > now() - INTERVAL '1 hour', or group by a window; "+
			"for FILTER or CASE, select the recent rows or groups in such a subquery, and LEFT JOIN that")
}

func (t *translator) localNow([]term) term { return t.withoutZone(t.now(nil)) }

func (t *translator) today([]term) term { return t.build("date($1)", t.now(nil)) }

func (t *translator) makeLocal(args []term) term {
	rough := t.build(makeTimestamp, args...).like(localType)
	if !t.needsWall() {
		return rough
	}
	return t.local(localTime{t.build(validClock+"int(date($1, $2, $3)) * 86400000000 + "+clockMicros, args...), rough, true})
}

func (t *translator) timeArithmetic(op string, a, b term) term {
	if op == "+" && (b.isTime() || a.Untyped) || op == "*" && b.isInterval() {
		a, b = b, a
	}
	additive := op == "+" || op == "-"
	switch {
	case a.Untyped:
		a = t.convert(a, b.Type)
	case b.Untyped && op == "+" && a.Kind != columnar.Date:
		b = t.convert(b, intervalType)
	case b.Untyped && op == "-":
		b = t.convert(b, a.Type)
	case b.Untyped && !additive:
		b = t.convert(b, doubleType)
	}
	switch {
	case additive && a.isTime() && b.isInterval():
		return t.shift(op, a, b)
	case additive && a.Kind == columnar.Date && b.isWhole():
		return t.infix(op, a, b)
	case op == "-" && a.Kind == columnar.Date && b.Kind == columnar.Date:
		return t.infix(op, a, b).like(int4Type)
	case op == "-" && a.isTime() && b.isTime():
		both, typ := t.unify(a, b)
		if typ.Local && !t.inUTC() {
			return asInterval(t.infix("-", t.wall(both[0]), t.wall(both[1])), fullDays)
		}
		return asInterval(t.build("int($1 - $2)", both...), fullDays)
	case additive && a.isInterval() && b.isInterval():
		return t.addIntervals(op, a, b)
	case (op == "*" || op == "/") && a.isInterval() && b.isNumber():
		return t.scaleInterval(op, a, b)
	}
	return t.noOperator(op, a, b)
}

// shift adds an interval to a date or a timestamp, or subtracts it: first the months, then the days, then the rest.
func (t *translator) shift(op string, x, by term) term {
	rough := t.shiftInstant(op, x.rough(), by)
	rough.midnight = (x.midnight || x.Kind == columnar.Date) && by.Days == onlyDays
	if !rough.Local || !t.needsWall() || rough.midnight && !t.oddZone() {
		return rough
	}
	wall := t.wall(x)
	if by.months != nil {
		wall = t.build(`int(add_months($1, 0 `+op+` $2, "UTC"))`, t.wallInUTC(x), *by.months)
	}
	wall = t.infix(op, wall, by.micros())
	if x.maySkip() || by.months != nil && by.value != int64(0) { // the rough form may have been moved on the way
		return t.skippable(wall)
	}
	return t.local(localTime{wall, rough, true})
}

func (t *translator) shiftInstant(op string, x, by term) term {
	typ := timestampType
	typ.Local = x.Local || x.Kind == columnar.Date
	signed := func(n term) term {
		if op == "-" {
			return t.folded(t.build("-$1", n))
		}
		return n
	}
	if by.months != nil {
		x = t.build("add_months($1, $2)", x, signed(*by.months))
		by.months = nil
	}
	switch {
	case by.value == int64(0) && by.Days == onlyDays:
		x = t.convert(x, typ)
	case t.inUTC() || x.Kind == columnar.Date || by.Days == noDays && (!typ.Local || x.current):
		x = t.infix(op, x, t.duration(by))
	case by.Days == onlyDays:
		x = t.build("add_days($1, $2)", x, signed(t.days(by)))
	case typ.Local && !x.current: // a filter cannot follow this code; shift corrects the other where the offset changes
		x = t.build("date($1) + duration("+timeOfDay+" "+op+" $2)", x, by)
	default:
		x = t.let(by, func(by term) term {
			moved := t.build("add_days($1, $2)", x, signed(t.days(by)))
			return t.infix(op, moved, t.duration(t.clock(by)))
		})
	}
	return x.like(typ)
}

// duration returns microseconds as an operand for a timestamp.
func (t *translator) duration(micros term) term {
	x := t.build("duration($1)", micros)
	if n, ok := known[int64](t, micros); ok && max(n, -n) < 100_000*day {
		for i, length := range []int64{second, minute, hour, day} {
			if n%length == 0 {
				x.Text = Text{Code: fmt.Sprintf(`duration("%d%c")`, n/length, "smhd"[i])}
			}
		}
	}
	x.standIn = "duration(1)"
	return x
}

// The templates of extract. Those of intervals get the months or the microseconds.
var (
	dateFields = map[string]string{
		"year": "year($1)", "month": "month($1)", "day": "day($1)", "quarter": "idiv(month($1) + 2, 3)",
		"week": "iso_week($1)", "isoyear": "iso_year($1)", "dow": "weekday($1)", "isodow": "(weekday($1) + 6) % 7 + 1",
		"doy":    "date($1) - date(year($1), 1, 1) + 1",
		"decade": "idiv(year($1), 10)", "century": "idiv(year($1) + 99, 100)", "millennium": "idiv(year($1) + 999, 1000)",
	}
	clockFields = map[string]string{"hour": "hour($1)", "minute": "minute($1)"}
	monthFields = map[string]string{
		"month": "$1 % 12", "year": "idiv($1, 12)", "decade": "idiv($1, 120)", "century": "idiv($1, 1200)", "millennium": "idiv($1, 12000)",
	}
	secondFields = map[string]string{"second": "$1 * decimal(0.000001, 6)", "millisecond": "$1 * decimal(0.001, 3)", "microsecond": "$1"}
)

func (t *translator) extract(args []term) term {
	field, x := unitName(required[string](t, args[0])), args[1]
	var out term
	if x.Interval {
		out = t.intervalField(field, x)
	} else {
		out = t.timeField(field, x)
	}
	if out.Code == "" {
		return t.unsupported(args[0].at, "the field "+t.source(args[0])+" of this type", "write for instance year, month, day, hour, minute, second or epoch")
	}
	return out.withClass(numeric)
}

func (t *translator) datePart(args []term) term {
	return t.toFloat(t.call("extract", args...)).withClass(plain)
}

func (t *translator) timeField(field string, x term) term {
	switch {
	case dateFields[field] != "":
		return t.build(dateFields[field], t.forDate(x))
	case clockFields[field] != "" && x.maySkip():
		return t.build(field+`($1, "UTC")`, t.wallInUTC(x))
	case clockFields[field] != "":
		return t.build(clockFields[field], t.convert(x, timestampType))
	case secondFields[field] != "":
		return t.build(secondFields[field], t.build("second($1) * 1000000 + "+fraction, t.convert(x, timestampType)))
	case field != "epoch":
		return term{}
	case x.Kind == columnar.Date:
		return t.build("int($1) * 86400", x)
	case x.Local && !t.inUTC():
		if x.maySkip() {
			return t.infix("/", t.wall(x), integer(second))
		}
		return t.build(wallMicros+" / 1000000", x.rough())
	}
	return t.build("int($1) / 1000000", x)
}

func (t *translator) intervalField(field string, x term) term {
	switch {
	case monthFields[field] != "" && x.months == nil:
		return t.build("$1 * 0", x.micros())
	case monthFields[field] != "":
		return t.build(monthFields[field], x.monthCount())
	case field == "day":
		return t.days(x)
	case field == "hour":
		return t.build("idiv($1, $2)", t.clock(x), integer(hour))
	case field == "epoch" && x.months != nil: // a year has 365.25 days
		return t.build("idiv($1, 12) * 31557600 + $1 % 12 * 2592000 + $2 / 1000000", *x.months, x.micros())
	case field == "epoch":
		return t.infix("/", x.micros(), integer(second))
	case field == "minute":
		return t.build("idiv($1, $2) % 60", t.clock(x), integer(minute))
	case secondFields[field] != "":
		return t.build(secondFields[field], t.infix("%", t.clock(x), integer(minute)))
	}
	return term{}
}

var (
	periods    = map[string]string{"microsecond": "1us", "millisecond": "1ms", "second": "1s", "minute": "1m", "hour": "1h", "day": "1d", "week": "1w", "month": "1mo", "quarter": "3mo", "year": "1y"}
	firstYears = map[string]string{"decade": "idiv(year($1), 10) * 10", "century": "idiv(year($1) - 1, 100) * 100 + 1", "millennium": "idiv(year($1) - 1, 1000) * 1000 + 1"}
)

func (t *translator) truncateTime(args []term) term {
	unit, x := unitName(required[string](t, args[0])), args[1]
	rough := t.truncateInstant(unit, x.rough(), args)
	if !rough.Local || !t.needsWall() {
		return rough
	}
	rough.midnight = units[unit].Micros == 0
	if periods[unit] == "" || (rough.midnight || x.local == nil) && !t.oddZone() {
		return rough
	}
	wall := t.build(`int(truncate($1, $2, "UTC"))`, t.wallInUTC(x), text(periods[unit]))
	if t.oddZone() {
		return t.skippable(wall)
	}
	return t.local(localTime{wall, rough, x.maySkip()})
}

func (t *translator) truncateInstant(unit string, x term, args []term) term {
	period := text(periods[unit])
	switch {
	case firstYears[unit] != "" && len(args) == 2:
		return t.build("timestamp(date("+firstYears[unit]+", 1, 1))", x).like(x.Type)
	case periods[unit] == "":
		return t.unsupported(args[0].at, "the unit "+t.source(args[0]), "write second, minute, hour, day, week, month, quarter or year")
	case len(args) == 3:
		return t.build("truncate($1, $2, $3)", x, period, t.zone(args[2]))
	case unit == "hour" && !t.inUTC():
		return t.build("truncate($1, $2, $3)", x, period, text(t.Zone.String())).like(x.Type)
	default:
		return t.build("truncate($1, $2)", x, period).like(x.Type)
	}
}

func (t *translator) truncateInterval(args []term) term {
	x := args[1]
	var cut term
	switch u := units[unitName(required[string](t, args[0]))]; {
	case u.Days == 1:
		cut = t.clock(x)
	case u.Micros > 0:
		cut = t.infix("%", t.clock(x), integer(u.Micros))
	default:
		return t.unsupported(args[0].at, "the unit "+t.source(args[0])+" for an interval", "write second, minute, hour or day, or use extract")
	}
	out := asInterval(t.infix("-", x.micros(), cut), x.Days)
	out.months = x.months
	return out
}

func (t *translator) dateBin(args []term) term {
	both, typ := t.unify(args[1], args[2])
	if typ.Local && t.needsWall() {
		origin := t.wall(both[1])
		origin.simple = origin.simple || t.Clock // a filter cannot follow a let
		return t.skippable(t.build(`int(truncate(from_unix($2 - $3, "us"), $1)) + $3`, t.duration(args[0]), t.wall(both[0]), origin))
	}
	return t.build("truncate($2 - duration(int($3)), $1) + duration(int($3))", t.duration(args[0]), both[0], both[1]).like(typ)
}

// abbreviations has the zones of the common abbreviations, which PostgreSQL takes for fixed offsets.
var abbreviations = map[string]string{
	"UTC": "UTC", "GMT": "UTC", "Z": "UTC", "CET": "Etc/GMT-1", "CEST": "Etc/GMT-2", "JST": "Etc/GMT-9",
	"EST": "Etc/GMT+5", "EDT": "Etc/GMT+4", "CST": "Etc/GMT+6", "CDT": "Etc/GMT+5", "MST": "Etc/GMT+7", "MDT": "Etc/GMT+6", "PST": "Etc/GMT+8", "PDT": "Etc/GMT+7",
}

func (t *translator) zone(x term) term {
	name, ok := x.value.(string)
	if !ok || name == "UTC" || strings.Contains(name, "/") {
		return x
	}
	if zone := abbreviations[strings.ToUpper(required[string](t, x))]; zone != "" {
		return text(zone)
	}
	return t.unsupported(x.at, "the time zone "+t.source(x), "write a name such as 'Europe/Berlin'")
}

func (t *translator) atTimeZone(args []term) term {
	zone, x := t.zone(args[0]), args[1]
	switch name, _ := known[string](t, zone); {
	case name == t.Zone.String():
		return t.castTo(x, Type{Type: x.Type.Type, Local: !x.Local})
	case x.maySkip():
		return t.build(`timestamp(format_time($1, "%F %T.%f", "UTC"), $2)`, t.wallInUTC(x), zone)
	case x.Local:
		return t.build(`timestamp(format_time($1, "%F %T.%f"), $2)`, x.rough(), zone)
	}
	const clock = "(hour($1, $2) * 3600 + minute($1, $2) * 60 + second($1, $2)) * 1000000 + " + fraction
	rough := t.build("date($1, $2) + duration("+clock+")", x, zone).like(localType)
	if !t.needsWall() {
		return rough
	}
	return t.local(localTime{t.build("int(date($1, $2)) * 86400000000 + "+clock, x, zone), rough, true})
}

// age subtracts field by field. Missing days are borrowed from the month of the earlier time.
func (t *translator) age(args []term) term {
	if len(args) == 1 {
		args = []term{t.convert(t.today(nil), timestampType), args[0]}
	}
	part := func(template string) term {
		return t.letAll(args, func(a []term) term {
			const inMonth = "day($1) * 86400000000 + " + timeOfDay
			return t.build(template, a[0], a[1], t.infix("-", t.build(inMonth, a[0]), t.build(inMonth, a[1])))
		})
	}
	const borrowed = "($1 > $2 and $3 < 0 ? 1 : $1 < $2 and $3 > 0 ? -1 : 0)"
	out := asInterval(part("$3 + "+borrowed+` * day(add_months(truncate(date(min($1, $2)), "1mo"), 1) - 1) * 86400000000`), fullDays)
	out.months = new(part("(year($1) - year($2)) * 12 + month($1) - month($2) - " + borrowed))
	return out
}
