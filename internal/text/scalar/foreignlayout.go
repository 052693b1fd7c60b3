package scalar

import (
	"fmt"
	"regexp"
	"strings"
)

// A Go layout has no reserved characters, so Go accepts the layout of any other language and prints
// most of it as it is.
var (
	// foreignPart matches a directive of strftime, or a word that can consist of Java's or SQL's elements.
	foreignPart = regexp.MustCompile(`%[-_]?[A-Za-z]|HH24|HH12|[A-Za-z]+`)
	// foreignElement matches Java's and SQL's elements of more than one letter.
	foreignElement = regexp.MustCompile(`yyyy|YYYY|uuuu|MMMM|MMM|MON|EEEE|EEE|SSS|XXX|HH24|HH12|yy|YY|MM|MI|dd|DD|HH|hh|mm|ss|SS`)
	// foreignLetters matches elements of one letter, as in PHP's Y-m-d.
	foreignLetters = regexp.MustCompile(`\b[YyMmdHis][-/:.][YyMmdHis]\b`)
	// label matches a word that names the Go element after it, as in yyyy=2006.
	label = regexp.MustCompile(`(^|[^%A-Za-z])[A-Za-z]+=(\d|_2|Jan|Mon)`)
	// firstOfMonth matches a month with a fixed day, which Go would read as the month.
	firstOfMonth = regexp.MustCompile(`(MM|%m)[-/.]?01|mm[-/.]01`)
)

var goElements = map[string]string{
	"%Y": "2006", "%y": "06", "%m": "01", "%-m": "1", "%b": "Jan", "%B": "January", "%d": "02", "%-d": "2", "%e": "_2", "%j": "002",
	"%a": "Mon", "%A": "Monday", "%H": "15", "%I": "03", "%-I": "3", "%M": "04", "%S": "05", "%f": "000000", "%p": "PM",
	"%z": "-0700", "%Z": "MST", "%F": "2006-01-02", "%T": "15:04:05", "%R": "15:04",

	"yyyy": "2006", "YYYY": "2006", "uuuu": "2006", "yy": "06", "YY": "06", "MMMM": "January", "MMM": "Jan", "MON": "Jan", "MM": "01",
	"dd": "02", "DD": "02", "EEEE": "Monday", "EEE": "Mon", "HH": "15", "HH24": "15", "hh": "03", "HH12": "03", "mm": "04", "MI": "04",
	"ss": "05", "SS": "05", "SSS": "000", "XXX": "Z07:00",
}

const layoutHint = `a Go layout spells out the moment Jan 2 15:04:05 2006, as in "2006-01-02 15:04:05"`

// foreignLayout reports whether a time layout has elements of strftime, Java or SQL, and returns
// advice on how to write it for Go. A word is only text if it labels a Go element, or if the layout
// also has the element that it would stand for.
func foreignLayout(layout string) (hint string, foreign bool) {
	layout = label.ReplaceAllString(layout, "${1}=${2}")
	exact := !foreignLetters.MatchString(layout) // the translation means the same
	foreign = !exact
	own := firstOfMonth.ReplaceAllString(layout, " ")
	translate := func(element string) string {
		exact = exact && goElements[element] != ""
		if element == "mm" && !strings.ContainsAny(layout, "Hh:") { // a spreadsheet's month
			element = "MM"
		}
		foreign = foreign || goElements[element] == "" || !strings.Contains(own, goElements[element])
		return goElements[element]
	}
	translated := foreignPart.ReplaceAllStringFunc(layout, func(part string) string {
		switch rest := foreignElement.ReplaceAllString(part, ""); {
		case part[0] == '%':
			return translate(part)
		case part == "Mon": // SQL's month
			return "Jan"
		case rest == part || strings.Trim(rest, "TZ") != "":
			exact = exact && len(part) == 1 && strings.Contains("TZ", part)
			return part
		}
		return foreignElement.ReplaceAllStringFunc(part, translate)
	})
	fixed := foreignPart.ReplaceAllString(layout, " ")
	switch {
	case !foreign:
		return "", false
	case (Layout{text: fixed}).HasElement():
		return layoutHint + `; digits are elements too, so keep fixed text apart: format_time(t, "2006-01") + "-01"`, true
	case exact:
		return fmt.Sprintf("write %q", strings.ReplaceAll(translated, "'", "")), true
	}
	return layoutHint, true
}
