package infer

import (
	"fmt"
	"iter"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

const accessLayout = "02/Jan/2006:15:04:05 -0700"

// stamps are the ways in which logs write times, each with the time as its first group. Of two
// that match equally many lines, the earlier wins.
var stamps = []struct{ pattern, layout string }{
	{`\[(\d\d/\w{3}/\d{4}:[\d:]{8} [+-]\d{4})\]`, accessLayout},
	{`^(?:<\d+>)?(\w{3} [ \d]?\d [\d:]{8})`, time.Stamp},        // syslog
	{`^\[(\w{3} \w{3} [ \d]\d [\d:.]{8,} \d{4})\]`, time.ANSIC}, // Apache's error log
	{`^(\w{3} \w{3} [ \d]?\d [\d:]{8} \d{4})`, time.ANSIC},      // ctime(3)
	{`^[IWEF](\d{4} [\d:]{8}\.\d+)`, "0102 15:04:05"},           // klog
	{`(\d{4}-\d\d-\d\dT[\d:.,]{8,}(?:Z|[+-]\d\d:\d\d))`, time.RFC3339},
	{`(\d{4}-\d\d-\d\dT[\d:.,]{8,}[+-]\d{4})`, "2006-01-02T15:04:05-0700"},
	{`(\d{4}-\d\d-\d\dT[\d:]{8}(?:[.,]\d+)?)`, "2006-01-02T15:04:05"},
	{`(\d{4}-\d\d-\d\d [\d:.,]{8,}(?:Z|[+-]\d\d:\d\d))`, "2006-01-02 15:04:05Z07:00"},
	{`(\d{4}-\d\d-\d\d [\d:.,]{8,} [+-]\d{4})`, "2006-01-02 15:04:05 -0700"},
	{`(\d{4}-\d\d-\d\d [\d:]{8}(?:[.,]\d+)?)`, time.DateTime},
	{`(\d{4}/\d\d/\d\d [\d:]{8}(?:\.\d+)?)`, "2006/01/02 15:04:05"},     // Go, and nginx's error log
	{`(\d\d \w{3} \d{4} [\d:]{8}(?:\.\d+)?)`, "02 Jan 2006 15:04:05"},   // Redis
	{`(\w{3} \w{3} [ \d]?\d [\d:]{8} [A-Z]{3,5} \d{4})`, time.UnixDate}, // date(1), and Java's Date
	{`(\w{3} \w{3} [ \d]?\d [\d:]{8} [AP]M [A-Z]{3,5} \d{4})`, "Mon Jan _2 3:04:05 PM MST 2006"},
	{`(\w{3} \w{3} [ \d]?\d [\d:]{8} [+-]\d{4} \d{4})`, "Mon Jan _2 15:04:05 -0700 2006"},
	{`(\w{3} \w{3} [ \d]?\d [\d:]{8} [+-]\d\d \d{4})`, "Mon Jan _2 15:04:05 -07 2006"},
	{`(\w{3}, \d\d? \w{3} \d{4} [\d:]{8})`, "Mon, 2 Jan 2006 15:04:05"}, // date -R
}

// logField is a part of a line: the first group of pattern.
type logField struct{ name, pattern string }

// logKinds are the kinds of logs with known fields. The first field identifies the kind.
var logKinds = [][]logField{
	{
		{"status", `" (\d{3}) [\d-]`},
		{"client", `^(\S+)`},
		{"method", `\] "([A-Z]+) `},
		{"path", `\] "[A-Z]+ ([^ ?"]+)`},
		{"bytes", `" \d{3} (\d+)`},
	},
	{
		{"program", `:\d\d\S* [\w.-]*[a-z][\w.-]* ([^\s:\[]+)(?:\[\d+\])?: `},
		{"host", `:\d\d\S* (\S+)`},
		{"message", `: (.*)`},
	},
	{{"level", ` (LOG|ERROR|FATAL|PANIC|WARNING|NOTICE|INFO|DEBUG|DETAIL|HINT|STATEMENT|CONTEXT):  `}}, // PostgreSQL
	{{"level", `^([IWEF])\d{4} `}},
	{{"level", `(?i)\b(trace|debug|info|notice|warn|warning|error|crit|critical|fatal)\b`}},
}

// readLog finds the time and the fields in the first lines of text.
func (s *Source) readLog(in *sample) {
	all := in.lines(len(in.records))
	head := s.findStamp(in.head(), all)
	if s.Time == nil {
		s.note(Finding{Kind: PlainText, remedy: chooseFormat}, "each line is read as plain text; %s", lookedFor)
	}
	if 2*count(head, isLogfmt) > len(head) {
		s.readLogfmt(append(all, in.exampleRows()...))
		return
	}
	for _, kind := range logKinds {
		if 2*len(extract(head, kind[0].pattern)) > len(head) {
			for _, f := range kind {
				c := textColumn(f.name)
				c.Values, c.Expr = extract(head, f.pattern), extraction(f.pattern)
				if strings.Contains(f.pattern, `(\d`) {
					c.Type, c.Expr = integer, "int("+c.Expr+")"
				}
				s.Columns = append(s.Columns, c)
			}
			return
		}
	}
}

// findStamp sets the event time if a fifth of the unindented lines have one; the rest can be stack
// traces. It returns the lines of head with a time, or else head.
func (s *Source) findStamp(head, all []string) []string {
	unindented := count(head, func(line string) bool { return line[0] != ' ' && line[0] != '\t' })
	lines := head
	most := unindented / 5
	layout := ""
	pattern := ""
	for _, stamp := range stamps {
		var timed []string
		re := regexp.MustCompile(stamp.pattern)
		for _, line := range head {
			if m := re.FindStringSubmatch(line); m != nil {
				if _, err := time.Parse(stamp.layout, m[1]); err == nil {
					timed = append(timed, line)
				}
			}
		}
		if len(timed) > most {
			lines = timed
			most = len(timed)
			layout = stamp.layout
			pattern = stamp.pattern
		}
	}
	if layout == "" {
		return head
	}
	text, fullLayout := extraction(pattern), layout
	switch {
	case strings.Contains(layout, "MST"):
		text, fullLayout = s.readInnerZone(extract(all, pattern), text, layout)
	case !calendar.HasOffset(layout):
		text, fullLayout = s.readZone(lines, pattern, layout)
	}
	args := fmt.Sprintf("%s, %q", text, fullLayout)
	if !strings.Contains(layout, "2006") {
		args += ", " + s.dateYearless(extract(all, pattern), layout, time.Now())
	}
	s.Time = &Time{expr: "parse_time(" + args + ")", Local: !calendar.HasOffset(fullLayout)}
	return lines
}

var logfmtPair = regexp.MustCompile(`(?:^| )([a-zA-Z_]\w{0,63})=(?:"(?:[^"\\]|\\.)*"|\S*)`)

func isLogfmt(line string) bool {
	return strings.TrimSpace(logfmtPair.ReplaceAllString(line, "")) == ""
}

// logfmtPairs yields the keys and values of a line, many times faster than logfmtPair. Values keep their quotes.
func logfmtPairs(line string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for {
			before, rest, found := strings.Cut(line, "=")
			value, err := strconv.QuotedPrefix(rest)
			if err != nil || value[0] != '"' {
				value, _, _ = strings.Cut(rest, " ")
			}
			if !found || !yield(before[strings.LastIndexByte(before, ' ')+1:], value) {
				return
			}
			line = rest[len(value):]
		}
	}
}

// readLogfmt adds a column for each key of the lines.
func (s *Source) readLogfmt(lines []string) {
	s.logfmt = true
	for _, line := range lines {
		for key, value := range logfmtPairs(line) {
			c := s.column(key)
			if c == nil && key != "line" && len(s.Columns) < maxMembers && logfmtPair.FindString(key+"=") == key+"=" {
				c = textColumn(key)
				s.Columns = append(s.Columns, c)
			}
			if c != nil {
				c.addText(value)
			}
		}
	}
	for _, c := range s.Columns {
		c.Expr = extraction(`(?:^| )` + c.Name() + `=("(?:[^"\\]|\\.)*"|\S+)`)
		switch {
		case c.Type.Kind == columnar.Int64:
			c.Expr = "int(" + c.Expr + ")"
		case c.Type.Kind == columnar.Float64:
			c.Expr = "float(" + c.Expr + ")"
		case s.query || anyHas(c.Values, `"`) != "":
			c.Expr = "trim(" + c.Expr + ", `\"`)"
		}
	}
}

func extraction(pattern string) string { return "regex_extract(line, `" + pattern + "`)" }

// extract returns the pattern's first group from each line that matches.
func extract(lines []string, pattern string) (values []string) {
	re := regexp.MustCompile(pattern)
	for _, line := range lines {
		if m := re.FindStringSubmatch(line); m != nil {
			values = append(values, m[1])
		}
	}
	return values
}
