package translate

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// convert applies one of PostgreSQL's implicit conversions.
func (t *translator) convert(x term, to Type) term {
	if t.err != nil {
		return term{}
	}
	at := x.at
	to.Untyped = false
	infer(x, to)
	switch both, ok := wider(x.Type, to); {
	case x.fails:
		x.Type = to
	case x.null && x.Untyped:
		x = null(to)
	case x.Untyped:
		x = t.read(x, to)
	case !ok || both.Kind != to.Kind:
		return t.mismatch(x, to)
	case x.null:
		x = null(to)
	case x.IsArray():
		if from := x.Element(); from.Kind != to.Element().Kind || from.Scale != to.Element().Scale {
			x = t.mapElements(x, func(element term) term { return t.convert(element, to.Element()) })
		}
	case x.local != nil && !to.Local:
		x = x.rough()
	case x.Kind == columnar.Date && to.Kind == columnar.Timestamp && to.Local:
		x = t.withoutZone(x)
	case x.Kind == to.Kind && x.Scale == to.Scale:
		if x.isFloat() || x.isWhole() {
			x.Class, x.narrow = both.Class, both.narrow
		}
	case to.isFloat():
		x = t.toFloat(x).like(to)
	case to.Kind == columnar.Decimal:
		x = t.toDecimal(x, int64(to.Scale))
	default:
		x = t.build("timestamp($1)", x).like(to)
	}
	x.at = at
	return x
}

func (t *translator) mismatch(x term, want Type) term {
	hint := "write CAST(... AS " + want.SQL() + ")"
	switch {
	case want.Kind == columnar.Bool:
		hint = "compare it with something"
	case want.IsArray() && x.Kind == columnar.JSON:
		hint = "test for an element with @>, or list them with jsonb_array_elements_text"
	case want.Interval:
		hint = "write for instance INTERVAL '5 minutes'"
	}
	return t.refuse(x.at, "type-mismatch", hint, "%s has the type %s, but %s is needed", t.source(x), x.SQL(), want.SQL())
}

// adapt gives the untyped literals among some terms the common type of the others, and returns that of all.
func (t *translator) adapt(terms ...term) ([]term, Type) {
	to := t.common(terms)
	terms = slices.Clone(terms)
	for i, x := range terms {
		switch {
		case x.Untyped && x.value != nil && to.isNumeric():
			terms[i] = t.toNumeric(x) // it keeps its own digits
		case x.Untyped:
			terms[i] = t.convert(x, to)
		}
	}
	return terms, t.common(terms)
}

func (t *translator) common(terms []term) Type {
	types := make([]Type, len(terms))
	for i, x := range terms {
		types[i] = x.Type
	}
	to, err := common(t.at, types)
	if err != nil {
		t.refuse(t.at, err.Rule, err.Hint, "%s: %s", t.Quote(t.at), err.Msg)
	}
	return to
}

// unify converts terms to their common type.
func (t *translator) unify(terms ...term) ([]term, Type) {
	terms, to := t.adapt(terms...)
	for i, x := range terms {
		terms[i] = t.convert(x, to)
	}
	return terms, to
}

// read gives a literal in quotes a type.
func (t *translator) read(x term, to Type) term {
	x.Untyped = false
	switch {
	case to.Kind == columnar.String:
		return x
	case to.IsArray():
		return t.arrayAs(t.readArray(x), to.Element())
	case to.Interval:
		return t.readInterval(x, "")
	case to.isTime():
		return t.readTime(x, to)
	case to.Kind == columnar.Bytes:
		return t.readBytes(x)
	case to.Kind == columnar.Decimal:
		if n := t.toNumeric(x); n.Scale > to.Scale {
			return t.refuse(x.at, "type-mismatch", "write it without quotes", "%s has more decimal places than the other values", t.source(x))
		}
		return t.toDecimal(x, int64(to.Scale))
	case to.isWhole():
		s, _ := x.value.(string)
		n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
		if err != nil {
			return t.invalid(x, to, "42")
		}
		if x.Shown != "" || x.Derived {
			return t.build("int($1)", x).like(to)
		}
		return integer(n).like(to)
	}
	return t.castTo(x, to).like(to)
}

func (t *translator) invalid(x term, as Type, example string) term {
	return t.refuse(x.at, "bad-argument", "write for instance "+example, "%s is not a valid %s", t.source(x), as.SQL())
}

func (t *translator) readBytes(x term) term {
	s, _ := x.value.(string)
	switch {
	case strings.HasPrefix(s, `\x`):
		return t.build("from_hex(substr($1, 2))", x)
	case strings.Contains(s, `\`):
		return t.invalid(x, bytesType, `'\x00ff'`)
	}
	return t.build("bytes($1)", x)
}

var (
	// A day can have an offset without a time, which is how JDBC sends a date.
	timeLiteral = regexp.MustCompile(`(?i)^(.+?)(?:[ T]+(\d\d?):(\d\d?)(?::(\d\d?)(\.\d+)?)? *([ap]m)? *(z|utc|gmt|[ecmp][sd]t|ces?t|jst|[-+]\d\d?(?::?\d\d)?|[a-z]+/[\w/+-]+)?| +([-+]\d\d?(?::?\d\d)?))?$`)
	isoTime     = regexp.MustCompile(`^\d{4}-\d\d-\d\d[-+ :.\dTZ]*$`)
	dateLayouts = []string{"2006-1-2", "2006/1/2", "2006.1.2", "20060102", "1/2/2006", "1-2-2006", "January 2 2006", "Jan 2 2006",
		"2 January 2006", "2 Jan 2006", "2-Jan-2006", "2006-Jan-2", "Jan-2-2006"}
	dayFirstLayouts = map[string]string{"1/2/2006": "2/1/2006", "1-2-2006": "2-1-2006"}
	relativeDays    = map[string]int64{"yesterday": -1, "today": 0, "tomorrow": 1}
)

// readTime reads a date or a timestamp, with the month before the day as in PostgreSQL's default, unless DayFirst is set.
func (t *translator) readTime(x term, to Type) term {
	if s, _ := x.value.(string); x.Shown != "" && isoTime.MatchString(s) { // the code can then keep the variable
		return t.castTo(x, to)
	}
	s := strings.TrimSpace(required[string](t, x))
	switch days, relative := relativeDays[strings.ToLower(s)]; {
	case relative:
		return t.castTo(t.build("date($1) + $2", t.now(nil), integer(days)), to)
	case strings.EqualFold(s, "now"):
		return t.castTo(t.now(nil), to)
	case strings.EqualFold(s, "epoch"):
		s = "1970-01-01 00:00Z"
	}
	wall, zone, ok := parseTime(s, t.DayFirst)
	written := wall.Format("2006-01-02T15:04:05.999999")
	switch {
	case !ok:
		return t.invalid(x, to, "'2026-01-31' or '2026-01-31 15:04:05'")
	case to.Kind == columnar.Date:
		return t.build("date($1)", text(wall.Format(time.DateOnly)))
	case to.Local && t.needsWall():
		return t.local(localTime{t.build(`int(timestamp($1, "UTC"))`, text(written)), t.build("timestamp($1)", text(written)), true})
	case to.Local || zone == "":
	case strings.Contains(zone, "/"):
		return t.build("timestamp($1, $2)", text(written), text(zone))
	case strings.Contains(abbreviations[strings.ToUpper(zone)], "/"):
		return t.build("timestamp($1, $2)", text(written), text(abbreviations[strings.ToUpper(zone)]))
	case zone[0] != '+' && zone[0] != '-':
		written += "Z"
	case len(zone) == 2 || zone[2] == ':':
		written += zone[:1] + "0" + zone[1:]
	default:
		written += zone
	}
	return t.build("timestamp($1)", text(written)).like(to)
}

func parseTime(s string, dayFirst bool) (wall time.Time, zone string, ok bool) {
	parts := timeLiteral.FindStringSubmatch(s)
	if parts == nil {
		return wall, "", false
	}
	layout := " 15:4:5"
	if parts[6] != "" {
		layout = " 3:4:5PM"
	}
	clock := " " + cmp.Or(parts[2], "0") + ":" + cmp.Or(parts[3], "0") + ":" + cmp.Or(parts[4], "0") + parts[5] + strings.ToUpper(parts[6])
	for _, day := range dateLayouts {
		if dayFirst {
			day = cmp.Or(dayFirstLayouts[day], day)
		}
		if wall, err := time.Parse(day+layout, strings.ReplaceAll(parts[1], ",", " ")+clock); err == nil {
			return wall.Round(time.Microsecond), parts[7] + parts[8], true
		}
	}
	return wall, "", false
}
