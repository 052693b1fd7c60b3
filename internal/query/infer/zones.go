package infer

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// zoneNames holds common abbreviations with their offsets, those of winter and summer together.
// parse_time rejects abbreviations, because some name several zones. A pipeline therefore replaces
// them by offsets, in plain sight, which is also right in the hour that autumn has twice.
var zoneNames = [][]string{
	{"UTC", "+0000"}, {"GMT", "+0000", "BST", "+0100"},
	{"PST", "-0800", "PDT", "-0700"}, {"MST", "-0700", "MDT", "-0600"}, {"CST", "-0600", "CDT", "-0500"}, {"EST", "-0500", "EDT", "-0400"},
	{"AST", "-0400", "ADT", "-0300"}, {"NST", "-0330", "NDT", "-0230"}, {"AKST", "-0900", "AKDT", "-0800"}, {"HST", "-1000"}, {"BRT", "-0300"},
	{"WET", "+0000", "WEST", "+0100"}, {"CET", "+0100", "CEST", "+0200"}, {"EET", "+0200", "EEST", "+0300"}, {"MSK", "+0300"},
	{"WAT", "+0100"}, {"CAT", "+0200"}, {"SAST", "+0200"}, {"EAT", "+0300"}, {"PKT", "+0500"}, {"IST", "+0530"},
	{"WIB", "+0700"}, {"HKT", "+0800"}, {"SGT", "+0800"}, {"JST", "+0900"}, {"KST", "+0900"},
	{"AWST", "+0800"}, {"ACST", "+0930", "ACDT", "+1030"}, {"AEST", "+1000", "AEDT", "+1100"}, {"NZST", "+1200", "NZDT", "+1300"},
}

// otherZones holds what else an abbreviation often means.
var otherZones = map[string]string{
	"CST": "+0800 in China", "IST": "+0100 in Ireland and +0200 in Israel", "PST": "+0800 in the Philippines", "AST": "+0300 in Arabia",
}

// zoneName matches a word in capitals after a time of day.
var zoneName = regexp.MustCompile(`:\d\d(?:[.,]\d+)?(?: [AP]M)? ([A-Z]{3,5})(?:$|[^\w+-])`)

// namedZones is the zones that some times name.
type namedZones struct {
	seen         []string // the abbreviations in the times
	replacements []string // in pairs: abbreviation and offset, each after a space
}

// findZones returns the known zones that times name. ok is false unless most times name one.
func findZones(times []string) (z namedZones, ok bool) {
	named := 0
	for _, t := range times {
		m := zoneName.FindStringSubmatch(t)
		if m == nil {
			continue
		}
		i := slices.IndexFunc(zoneNames, func(zone []string) bool { return slices.Contains(zone, m[1]) })
		if i < 0 {
			continue
		}
		named++
		if !slices.Contains(z.replacements, " "+m[1]) {
			for _, word := range zoneNames[i] {
				z.replacements = append(z.replacements, " "+word)
			}
		}
		if !slices.Contains(z.seen, m[1]) {
			z.seen = append(z.seen, m[1])
		}
	}
	return z, 2*named > len(times)
}

// replace returns times with offsets in place of the abbreviations.
func (z namedZones) replace(times []string) (replaced []string) {
	replacer := strings.NewReplacer(z.replacements...)
	for _, t := range times {
		replaced = append(replaced, replacer.Replace(t))
	}
	return replaced
}

// withOffsets returns an expression that replaces the abbreviations in text, and notes how.
func (s *Source) withOffsets(text string, z namedZones) string {
	for pair := range slices.Chunk(z.replacements, 2) {
		text = fmt.Sprintf("replace(%s, %q, %q)", text, pair[0], pair[1])
		name := pair[0][1:]
		switch other := otherZones[name]; {
		case !slices.Contains(z.seen, name) || name == "UTC" || name == "GMT":
		case other != "":
			s.note(Finding{Kind: ChosenTime, remedy: correctTime}, "%s in the times is read as%s, but it is %s", name, pair[1], other)
		default:
			s.note(Finding{Kind: ChosenTime, remedy: correctTime}, "%s in the times is read as%s", name, pair[1])
		}
	}
	return text
}

// offsetLayouts are the layouts of times whose abbreviation has become an offset.
var offsetLayouts = func() []string {
	all := []string{"Mon Jan _2 15:04:05 -0700 2006", "2006/01/02 15:04:05 -0700"} // the first is that of date(1)
	for _, l := range layouts {
		if strings.Contains(l, " -0700") {
			all = append(all, l)
		} else if strings.HasSuffix(l, ":04") || strings.HasSuffix(l, "PM") {
			all = append(all, l+" -0700")
		}
	}
	return all
}()

// findZoneNameTime takes the event time from text such as 2026-08-13 01:45:10 PDT, and reports whether it could.
func (s *Source) findZoneNameTime(c *Column) bool {
	if c.Type.Kind != columnar.String || len(c.Values) == 0 || !zoneName.MatchString(c.Values[0]) {
		return false
	}
	z, ok := findZones(c.Values)
	if !ok {
		return false
	}
	times := z.replace(c.Values)
	layout := bestLayout(offsetLayouts, times)
	if layout == "" {
		return false
	}
	if rest := slices.DeleteFunc(slices.Clone(offsetLayouts), func(l string) bool { return !swapsDayAndMonth(l, layout) }); bestLayout(rest, times) != "" {
		s.note(Finding{Kind: ChosenTime, Column: c.Name(), remedy: checkLayout, value: layout}, "%s could have the day or the month first", c.Name())
	}
	s.Time = &Time{Field: c.Name(), expr: fmt.Sprintf("parse_time(%s, %q)", s.withOffsets("trim("+c.Ref()+")", z), layout)}
	return true
}

// swapsDayAndMonth reports whether two layouts are the same except for the order of day and month.
func swapsDayAndMonth(a, b string) bool { return a != b && a == b[2:3]+b[1:2]+b[:1]+b[3:] }

// tails are what can follow the seconds of a log's time and change its meaning.
var tails = []struct{ pattern, layout string }{
	{`Z`, "Z07:00"},
	{`[+-]\d\d:\d\d`, "-07:00"}, {`[+-]\d{4}`, "-0700"}, {`[+-]\d\d`, "-07"},
	{` [+-]\d\d:\d\d`, " -07:00"}, {` [+-]\d{4}`, " -0700"}, {` [+-]\d\d`, " -07"},
	{` UTC[+-]\d\d:\d\d`, " UTC-07:00"}, {` GMT[+-]\d\d:\d\d`, " GMT-07:00"}, {` GMT[+-]\d{4}`, " GMT-0700"},
}

// likeZone matches what may be a zone that is not known here, but not a level or a method.
var likeZone = regexp.MustCompile(`^ ((UTC|GMT)[+-]\d+|[A-Z]{1,3}[SD]?T|[A-Z][a-z]+/[A-Z]\w+)\b`)

// readZone extends the pattern and layout of a log's time to AM or PM and to the zone, where the lines
// have them. text is the expression that gives what the layout describes.
func (s *Source) readZone(lines []string, pattern, layout string) (text, fullLayout string) {
	start, open := strings.CutSuffix(pattern, ")")
	all := func(tail string) bool { return open && 10*len(extract(lines, start+tail+`)\b`)) >= 9*len(lines) }
	if all(` [AP]M`) {
		start, layout = start+` [AP]M`, strings.Replace(layout, "15:", "3:", 1)+" PM"
		pattern = start + ")"
	}
	for _, tail := range tails {
		if all(tail.pattern) {
			return extraction(start + tail.pattern + ")"), layout + tail.layout
		}
	}
	if !open {
		return extraction(pattern), layout
	}
	if z, ok := findZones(extract(lines, start+` [A-Z]{3,5}\b[+-]?)`)); ok && all(` [A-Z]{3,5}`) {
		return s.withOffsets(extraction(start+` [A-Z]{3,5})`), z), layout + " -0700"
	}
	first := lines[0][regexp.MustCompile(pattern).FindStringIndex(lines[0])[1]:]
	if m := likeZone.FindStringSubmatch(first); m != nil && !slices.Contains([]string{"GET", "PUT", "POST", "CRIT"}, m[1]) && all(" "+regexp.QuoteMeta(m[1])) {
		s.note(Finding{Kind: UnknownZone, remedy: setZone}, "the times are followed by %s and are read as UTC; if that is their zone,", m[1])
	}
	return extraction(pattern), layout
}

// readInnerZone is readZone for times that name their zone before the year. text extracts them.
func (s *Source) readInnerZone(times []string, text, layout string) (withZone, fullLayout string) {
	if z, ok := findZones(times); ok {
		return s.withOffsets(text, z), strings.Replace(layout, "MST", "-0700", 1)
	}
	words := strings.Fields(times[0])
	name := words[len(words)-2]
	s.note(Finding{Kind: UnknownZone, remedy: setZone}, "the times name the zone %s and are read as UTC;", name)
	return fmt.Sprintf(`replace(%s, %q, "")`, text, " "+name), strings.Replace(layout, " MST", "", 1)
}
