package translate

import (
	"regexp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// A localTime has other forms of a computed timestamp without time zone, in a zone that changes its offset.
//
// The term's own code gives the first instant of a time that the zone repeats, so that equal times are equal values, and
// fails for a time that the zone skips. A reader that needs less takes one of these forms, which cost less and do not fail.
type localTime struct {
	wall      term // microseconds since 1970 on the clock
	rough     term // either instant of a repeated time; a skipped time is later by the length of the gap
	skippable bool // the time can be one that the zone skips
}

// zoneChanges reports whether the zone changes its offset from 1970 to 2040, and whether a change is odd: it skips or
// repeats anything else than whole hours inside a day.
func (t *translator) zoneChanges() (changes, odd bool) {
	if t.inUTC() {
		return false, false
	}
	for at := time.Unix(0, 0).In(t.Zone); at.Year() < 2040; at = at.AddDate(0, 0, 2) {
		_, at = at.ZoneBounds()
		if at.IsZero() {
			break
		}
		step := stepAt(at)
		changes = changes || step != 0
		odd = odd || step != 0 && (step%time.Hour != 0 || at.Minute() != 0 || time.Duration(at.Hour())*time.Hour <= max(step, 0))
	}
	return changes, odd
}

// stepAt returns by how much the clock of a time's zone is put forward at that instant.
func stepAt(at time.Time) time.Duration {
	_, after := at.Zone()
	_, before := at.Add(-time.Second).Zone()
	return time.Duration(after-before) * time.Second
}

func (t *translator) oddZone() bool {
	_, odd := t.zoneChanges()
	return odd
}

// needsWall reports whether a computed local time needs a localTime.
func (t *translator) needsWall() bool {
	changes, _ := t.zoneChanges()
	return changes && t.err == nil
}

// local returns the timestamp without time zone that has these forms.
func (t *translator) local(l localTime) term {
	if l.wall.current {
		l.rough = t.lastInstant(l.wall)
	}
	l.rough = l.rough.like(localType)
	named := l.wall
	if wall, ok := known[int64](t, l.wall); ok {
		clock := calendar.NewClock(t.Zone)
		first := clock.Instant(wall)
		l.skippable = clock.Read(first) != wall
		if rough, _ := known[int64](t, l.rough); rough == first && !l.skippable {
			l.rough.midnight = wall%day == 0
			return l.rough
		}
		named.fixed = !l.skippable // it must fail only if a reader takes its code
	}
	x := t.instant(named)
	if l.skippable {
		x = t.let(named, func(wall term) term { return t.unlessSkipped(t.instant(wall), wallMicros+" != $2", wall) })
	}
	x.local = &l
	return x.like(localType)
}

// skippable returns the local time of any wall-clock microseconds.
func (t *translator) skippable(wall term) term {
	return t.local(localTime{wall, t.instant(wall), true})
}

// unlessSkipped returns x, or fails if a condition on x and another term shows that the zone has moved it.
func (t *translator) unlessSkipped(x term, moved string, other term) term {
	why := text("the zone " + t.Zone.String() + " skips this time, so a timestamp without time zone cannot hold it; run the query in the zone UTC")
	why.simple = true
	return t.build(moved+" ? fail($3) : $1", x, other, why)
}

func (t *translator) instant(wall term) term {
	return t.build(`date("1970-01-01") + duration($1)`, wall)
}

// lastInstant is like instant, but gives the second instant of a time that the zone repeats at present, as PostgreSQL does.
func (t *translator) lastInstant(wall term) term {
	change, _ := time.Date(2039, 7, 1, 0, 0, 0, 0, t.Zone).ZoneBounds()
	step := integer(stepAt(change).Abs().Microseconds())
	return t.typed("max($1, $2 - $3)", []term{t.instant(wall), t.instant(t.infix("+", wall, step)), t.duration(step)})
}

// wall returns the microseconds since 1970 on the clock of a timestamp.
func (t *translator) wall(x term) term {
	switch {
	case x.local != nil:
		return x.local.wall
	case x.Kind == columnar.Date && t.Clock: // a filter cannot follow a product
		return t.build(`int(timestamp($1, "UTC"))`, x)
	case x.Kind == columnar.Date:
		return t.build("int($1) * 86400000000", x)
	}
	return t.build(wallMicros, x)
}

// wallInUTC returns the instant at which UTC has the same time as x.
func (t *translator) wallInUTC(x term) term { return t.build(`from_unix($1, "us")`, t.wall(x)) }

func (x term) maySkip() bool { return x.local != nil && x.local.skippable }

// rough returns a local time as a timestamptz takes it, and any other term as it is.
func (x term) rough() term {
	if x.local == nil {
		return x
	}
	out := x.local.rough
	out.at = x.at
	return out
}

// clockCall matches the calls in a template that read $1 on the clock of the zone. Its group lacks the last parenthesis.
var clockCall = regexp.MustCompile(`\b((?:date|year|month|day|weekday|iso_year|iso_week|hour|minute|second)\(\$1|format_time\(\$1, [^()]+)\)`)

// forClock returns the cheapest form of x that has its date and time of day. Only onClock can read it.
func (t *translator) forClock(x term) term {
	if !x.maySkip() {
		return x.rough()
	}
	out := t.wallInUTC(x)
	out.Local, out.InUTC = true, true
	return out
}

// onClock is build for a template that reads the date or the time of day of its first argument, which is from forClock.
func (t *translator) onClock(template string, args ...term) term {
	if args[0].InUTC {
		template = clockCall.ReplaceAllString(template, `$1, "UTC")`)
	}
	return t.build(template, args...)
}

// forDate returns the cheapest form of x that has its date.
func (t *translator) forDate(x term) term {
	if x.maySkip() && t.oddZone() {
		return t.build(`date($1, "UTC")`, t.wallInUTC(x))
	}
	return x.rough()
}

// withoutZone casts a timestamptz or a date to a timestamp without time zone.
func (t *translator) withoutZone(x term) term {
	rough := x
	if x.Kind == columnar.Date {
		rough = t.build("timestamp($1)", x)
		rough.midnight = true
	}
	if !t.needsWall() || x.Kind == columnar.Date && !t.oddZone() {
		return rough.like(localType)
	}
	return t.local(localTime{t.wall(x), rough, x.Kind == columnar.Date})
}

// comparableTimes returns forms of times that compare as their common type does.
func (t *translator) comparableTimes(terms []term, typ Type) []term {
	if !slices.ContainsFunc(terms, func(x term) bool { return x.local != nil }) {
		return terms
	}
	open := slices.DeleteFunc(slices.Clone(terms), t.isFarFromChange)
	byWall := typ.Local && t.needsWall() && len(open) >= min(2, len(terms))
	for i, x := range terms {
		terms[i] = x.rough()
		if byWall {
			terms[i] = t.folded(t.wall(x))
		}
	}
	return terms
}

// isFarFromChange reports whether x is never near a change of the offset, so that rough forms compare rightly with it.
func (t *translator) isFarFromChange(x term) bool {
	if x.Kind == columnar.Date || x.midnight {
		return !t.oddZone()
	}
	micros, ok := known[int64](t, x)
	at := time.UnixMicro(micros).In(t.Zone)
	start, end := at.ZoneBounds()
	return ok && at.Sub(start) >= stepAt(start).Abs() && (end.IsZero() || end.Sub(at) > stepAt(end).Abs())
}
