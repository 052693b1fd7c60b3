package translate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A layoutField is a pattern of to_char and to_timestamp.
type layoutField struct {
	pattern   string
	directive string // of strftime, if one writes it
	number    string // the template of its number; empty for a name
	width     int    // without FM
}

// layoutFields has each pattern before those that it begins with. One without a directive or a number is refused.
var layoutFields = []layoutField{
	{"Y,YYY", "", "", 0}, {"YYYY", "%Y", "year($1)", 4}, {"YYY", "", "year($1) % 1000", 3}, {"YY", "%y", "year($1) % 100", 2}, {"Y", "", "year($1) % 10", 1},
	{"IYYY", "%G", "iso_year($1)", 4}, {"IYY", "", "iso_year($1) % 1000", 3}, {"IY", "", "iso_year($1) % 100", 2}, {"IW", "%V", "iso_week($1)", 2},
	{"IDDD", "", "", 0}, {"ID", "", dateFields["isodow"], 1}, {"I", "", "iso_year($1) % 10", 1},
	{"MONTH", "%B", "", 9}, {"MON", "%b", "", 0}, {"MM", "%m", "month($1)", 2}, {"Q", "", dateFields["quarter"], 1}, {"CC", "", dateFields["century"], 2},
	{"DAY", "%A", "", 9}, {"DY", "%a", "", 0}, {"DDD", "%j", dateFields["doy"], 3}, {"DD", "%d", "day($1)", 2}, {"D", "", "weekday($1) + 1", 1},
	{"WW", "", "idiv(" + dateFields["doy"] + " + 6, 7)", 2}, {"W", "", "idiv(day($1) + 6, 7)", 1}, {"J", "", "int(date($1)) + 2440588", 1},
	{"HH24", "%H", "hour($1)", 2}, {"HH12", "%I", "(hour($1) + 11) % 12 + 1", 2}, {"HH", "%I", "(hour($1) + 11) % 12 + 1", 2}, {"MI", "%M", "minute($1)", 2},
	{"SSSSS", "", "idiv(" + timeOfDay + ", 1000000)", 1}, {"SSSS", "", "idiv(" + timeOfDay + ", 1000000)", 1}, {"SS", "%S", "second($1)", 2},
	{"MS", "%3f", "", 0}, {"FF3", "%3f", "", 0}, {"US", "%f", "", 0}, {"FF6", "%f", "", 0}, {"AM", "%p", "", 0}, {"PM", "%p", "", 0},
	{"TZH:TZM", "%:z", "", 0}, {"TZHTZM", "%z", "", 0}, {"TZH", "", "", 0}, {"TZM", "", "", 0}, {"TZ", "%Z", "", 0},
	{"OF", "", "", 0}, {"FF", "", "", 0}, {"FX", "", "", 0}, {"TM", "", "", 0}, {"RM", "", "", 0}, {"AD", "", "", 0}, {"BC", "", "", 0},
	{"A.M.", "", "", 0}, {"P.M.", "", "", 0}, {"A.D.", "", "", 0}, {"B.C.", "", "", 0},
}

// A layoutPart is a field, or else text that stands for itself.
type layoutPart struct {
	layoutField
	written string
	fill    bool   // it has the prefix FM
	ordinal string // its suffix TH or th
}

func (p layoutPart) readsHour() bool {
	return strings.Contains(p.number, "hour(") || p.directive == "%p"
}

// cutPattern cuts a pattern in upper or lower case. The names of months and days can also be capitalized.
func cutPattern(s, pattern string) (written, rest string) {
	written = s[:min(len(s), len(pattern))]
	if written == pattern || written == strings.ToLower(pattern) || strings.EqualFold(written, pattern) && slices.Contains([]string{"Month", "Mon", "Day", "Dy"}, written) {
		return written, s[len(written):]
	}
	return "", s
}

func (t *translator) readLayout(layout term) (parts []layoutPart) {
	s := required[string](t, layout)
	if len(s) > expr.MaxPatternBytes {
		t.tooLarge()
	}
	for s != "" && t.err == nil {
		prefix, rest := cutPattern(s, "FM")
		p := layoutPart{fill: prefix != ""}
		for _, f := range layoutFields {
			if p.written, s = cutPattern(rest, f.pattern); p.written != "" {
				p.layoutField = f
				p.ordinal, s = cutPattern(s, "TH")
				break
			}
		}
		if p.pattern == "" && strings.HasPrefix(s, `"`) {
			p.written, s, _ = strings.Cut(s[1:], `"`)
		} else if p.pattern == "" {
			_, n := utf8.DecodeRuneInString(s)
			p.written, s = s[:n], s[n:]
		}
		if p.pattern != "" && p.number == "" && (p.directive == "" || p.ordinal != "") || strings.Contains(p.written, `\`) {
			t.unsupported(layout.at, "a pattern in "+t.source(layout), "put plain text in double quotes; "+seeReference)
		}
		parts = append(parts, p)
	}
	return parts
}

func (t *translator) formatTime(args []term) term {
	layout := t.readLayout(args[1])
	x := args[0].rough()
	if t.oddZone() || slices.ContainsFunc(layout, layoutPart.readsHour) {
		x = t.forClock(args[0])
	}
	if directives, ok := plainLayout(layout); ok {
		return t.onClock("format_time($1, $2)", x, text(directives))
	}
	return t.let(x, func(x term) term {
		if len(layout) == 0 {
			return null(textType)
		}
		var pieces []term
		for _, p := range layout {
			pieces = append(pieces, t.formatField(x, p))
		}
		return t.build("$1 == nil ? nil : $2", x, t.infix("+", pieces...))
	})
}

// plainLayout returns the layout of strftime for one of padded numbers and punctuation.
func plainLayout(parts []layoutPart) (directives string, ok bool) {
	for _, p := range parts {
		switch {
		case p.pattern == "" && strings.Trim(p.written, " -/:.,T") == "":
			directives += p.written
		case p.directive != "" && p.number != "" && !p.fill && p.ordinal == "":
			directives += p.directive
			ok = true
		default:
			return "", false
		}
	}
	return directives, ok
}

func (t *translator) formatField(x term, p layoutPart) term {
	switch {
	case p.pattern == "":
		return text(p.written)
	case p.number != "":
		return t.formatFieldNumber(t.onClock(p.number, x), p)
	case x.Local && strings.HasPrefix(p.pattern, "TZ"):
		return t.unsupported(t.at, "the zone of a timestamp without time zone", "cast it to timestamptz")
	case p.directive == "%:z":
		return t.build(offset, x)
	case p.directive == "%3f":
		return t.onClock(`substr(format_time($1, "%f"), 0, 3)`, x)
	}
	out := t.onClock("format_time($1, $2)", x, text(p.directive))
	switch p.written {
	case p.pattern:
		out = t.build("upper($1)", out)
	case strings.ToLower(p.pattern):
		out = t.build("lower($1)", out)
	}
	if p.width > 0 && !p.fill {
		out = t.build("pad($1, $2)", out, integer(int64(-p.width)))
	}
	return out
}

func (t *translator) formatFieldNumber(n term, p layoutPart) term {
	template := fmt.Sprintf(`($1 < 0 ? "-" : "") + format("%%0%dd", abs($1))`, p.width)
	if p.fill || p.width == 1 {
		template = "string($1)"
	}
	const suffix = `(idiv($1 % 100, 10) == 1 or $1 % 10 > 3 ? "th" : substr("thstndrd", $1 % 10 * 2, 2))`
	switch p.ordinal {
	case "th":
		template += " + " + suffix
	case "TH":
		template += " + upper" + suffix
	}
	return t.build(template, n)
}

func (t *translator) formatInterval(args []term) term {
	fields := map[string]string{"HH24": "hour", "MI": "minute", "SS": "second"}
	return t.let(args[0], func(x term) term {
		var pieces []term
		for _, p := range t.readLayout(args[1]) {
			switch {
			case p.pattern == "":
				pieces = append(pieces, text(p.written))
			case p.pattern == "DD" && !p.fill && p.ordinal == "":
				pieces = append(pieces, t.build(`format("%02d", $1)`, t.days(x)))
			case fields[p.pattern] == "":
				return t.unsupported(args[1].at, "a pattern in "+t.source(args[1])+" for an interval", "write DD, HH24, MI and SS")
			default:
				pieces = append(pieces, t.formatFieldNumber(t.build("int($1)", t.intervalField(fields[p.pattern], x)), p))
			}
		}
		if len(pieces) == 0 {
			return null(textType)
		}
		return t.build("$1 == nil ? nil : $2", x.micros(), t.infix("+", pieces...))
	})
}

func (t *translator) parseTimestamp(args []term) term {
	var directives string
	layout := t.readLayout(args[1])
	for _, p := range layout {
		if p.pattern != "" && (p.directive == "" || p.ordinal != "" || strings.Contains("%G%V%Z", p.directive)) {
			return t.unsupported(args[1].at, "reading a pattern in "+t.source(args[1]), seeReference)
		}
		directives += cmp.Or(p.directive, strings.ReplaceAll(p.written, "%", "%%"))
	}
	has := func(directive string) bool { return strings.Contains(directives, directive) }
	if !has("%Y") && !has("%y") || has("%I") != has("%p") {
		return t.unsupported(args[1].at, "reading a time without a year, or with only one of HH12 and AM,", "add a year, as in to_date('2000 ' || x, 'YYYY Month'), or write HH24")
	}
	out := t.build("try(parse_time($1, $2)) ?? parse_time(regex_replace($1, $3, $4), $5)", append([]term{args[0], text(directives)}, lenientLayout(layout)...)...)
	if has("%y") { // PostgreSQL's two digits mean 1970 to 2069
		return t.build("year($1) == 1969 ? add_months($1, 1200) : $1", out)
	}
	return out
}

// lenientLayout returns a pattern that finds the fields of a time, a replacement that lists them, and the layout of that list.
// PostgreSQL takes any separator for another, and ignores what follows the last field.
func lenientLayout(layout []layoutPart) []term {
	pattern := "(?s)^"
	var groups, directives []string
	for i, p := range layout {
		switch {
		case p.pattern == "" && separators.FindString(p.written) == p.written && strings.HasSuffix(pattern, "?"):
			continue
		case p.pattern == "":
			pattern += separators.ReplaceAllString(p.written, `\W+?`)
			continue
		case p.number != "" && i+1 < len(layout) && layout[i+1].number != "":
			pattern += fmt.Sprintf(` *(\d{%d})`, p.width)
		case p.number != "":
			pattern += ` *(\d+)`
		case strings.HasSuffix(p.directive, "f"):
			pattern += `(\d+)`
		case strings.HasSuffix(p.directive, "z"):
			pattern += ` *([-+][\d:]+)`
		default:
			pattern += ` *([A-Za-z]+)`
		}
		groups, directives = append(groups, fmt.Sprint("$", len(groups)+1)), append(directives, p.directive)
	}
	return []term{text(pattern + `(?:\D.*)?$`), text(strings.Join(groups, " ")), text(strings.Join(directives, " "))}
}

var separators = regexp.MustCompile(`\W+`)

// monthOrDay matches the layouts and the fields of extract that have no more than a month and a day.
var monthOrDay = regexp.MustCompile(`(?i)^(FM)?(month|mon|mm|dd|[-/ ])+$`)

func isMonthOrDay(e *syntax.Expr) bool {
	return e.Kind == syntax.String && e.Shown == "" && monthOrDay.MatchString(e.Text)
}

// inAnyYear supplies the year that a call of to_date lacks, for a place where it does not show. PostgreSQL's is 1 BC,
// which our dates do not reach. It returns any other expression as it is.
func inAnyYear(e *syntax.Expr) *syntax.Expr {
	if e.Kind != syntax.Call || e.Text != "to_date" || len(e.Args) != 2 || !isMonthOrDay(e.Args[1]) {
		return e
	}
	node := func(kind syntax.Kind, text string, args ...*syntax.Expr) *syntax.Expr {
		return &syntax.Expr{Span: e.Span, Kind: kind, Text: text, Args: args}
	}
	dated := *e
	dated.Args = []*syntax.Expr{
		node(syntax.Operator, "||", node(syntax.String, "2000 "), node(syntax.Call, "ltrim", e.Args[0])),
		node(syntax.String, "YYYY "+e.Args[1].Text),
	}
	return &dated
}

func (t *translator) parseDate(args []term) term {
	if layout, _ := args[1].value.(string); strings.Contains(strings.ToUpper(layout), "TZ") {
		return t.unsupported(args[1].at, "a zone in to_date", "write to_timestamp(...)::date")
	}
	return t.build("date($1)", t.parseTimestamp(args))
}

var (
	numberLayout  = regexp.MustCompile(`^([$€£ ]*)([09]*|[09]{1,3}(?:,[09]{3})+)(?:\.([09]+))?([%$€£ ]*)$`)
	numberAliases = strings.NewReplacer("FM", "", "G", ",", "D", ".", `"%"`, "%", `"$"`, "$")
)

// formatNumber translates to_char of a number. Without FM the result has the layout's width, and one more place for a sign.
func (t *translator) formatNumber(args []term) term {
	layout := strings.ToUpper(required[string](t, args[1]))
	fill := strings.Contains(layout, "FM")
	parts := numberLayout.FindStringSubmatch(numberAliases.Replace(layout))
	if parts == nil || parts[2] == "" || len(parts[3]) > maxScale {
		return t.unsupported(args[1].at, "the layout "+t.source(args[1]), "write it with 9, 0, commas, a point and FM, as in 'FM999,990.00', and join other text with ||")
	}
	before, after := parts[2], parts[3]
	zeros := strings.ReplaceAll(strings.TrimLeft(before, "9,"), "9", "0")
	example, overflow := "1234", before
	if strings.Contains(before, ",") {
		example = "1,234"
	}
	if after != "" {
		example, overflow = example+"."+after, before+"."+after
	}
	kept := len(after) // the decimal places that are written even if they are zero
	if fill {
		kept = len(strings.TrimRight(after, "9"))
	}
	number := t.guarded(args[0], int64(len(after)))
	if number.roundsExactly() {
		number = t.toDecimal(number.forRounding(), int64(len(after)))
	}
	return t.let(number, func(x term) term {
		return t.let(t.build("format_number(abs($1), $2)", x, text(example)), func(digits term) term {
			out := t.build(`substr($2, 0, len($2) - len(split($1, ".")[0])) + $1`, digits, text(zeros))
			if kept < len(after) {
				out = t.build("regex_extract($1, $2)", out, text(fmt.Sprintf(`^(.*\.\d{%d}\d*?)0*$`, kept)))
			}
			if zeros == "" && after != "" {
				out = t.build(`$1 == "0." ? $1 : trimPrefix($1, "0")`, out)
			}
			out = t.build(`($1 < 0 and ($5 or trim($2, "0.") != "") ? "-" : "") + (len($2) > len($3) ? $3 : $4)`,
				x, digits, text(strings.NewReplacer("9", "#", "0", "#").Replace(overflow)), out, boolean(x.isDouble()))
			if !fill {
				out = t.build("pad($1, $2)", out, integer(int64(len(overflow)+1)))
			}
			return t.infix("+", text(parts[1]), out, text(parts[4]))
		})
	})
}
