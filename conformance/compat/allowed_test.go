//go:build unix

package compat

import (
	"regexp"
	"strings"
)

const (
	lineNumber = "a correction: the row is on line 19, which all later releases report; this one counted rows from 0"
	rawLine    = "an addition: a row that fails for its event time now has its input in raw"
	noBound    = "a correction: the pipeline had a bound that was guessed from a sample, and lost the rows beyond it"
	oneType    = "a correction: this release gave a column that was only shown another type than one that was filtered"
)

// allowed has the accepted differences of each release. Only a corrected wrong result or an addition belongs here.
var allowed = map[string][]difference{
	"ce40516": {
		{"consume ssh-bruteforce-errors", replace(`"offset":18`, `"offset":19`), lineNumber},
		{"consume ssh-bruteforce-errors", replace(`"raw":null`, `"raw":"bG9nIGZpbGUgcm90YXRlZA=="`), rawLine},
	},
	"01e7e26": {
		{"consume ssh-bruteforce-errors", replace(`"raw":null`, `"raw":"bG9nIGZpbGUgcm90YXRlZA=="`), rawLine},
		{"consume web-errors", replace(`"raw":null`, `"raw":"bmdpbng6IHRoZSBsb2cgd2FzIHJlb3BlbmVk"`), rawLine},
	},
	"a31245e9": {
		{"millrace query examples/revenue/orders.csv -o csv", asAt("90e5ba2f"), oneType},
		{"millrace query examples/revenue/orders.csv -o json", asAt("90e5ba2f"), oneType},
		{"millrace query examples/revenue/orders.csv -o text", asAt("90e5ba2f"), oneType},
		{"millrace query examples/sensors/readings.csv -o csv", asAt("90e5ba2f"), oneType},
		{"millrace query examples/sensors/readings.csv -o json", asAt("90e5ba2f"), oneType},
		{"millrace query examples/sensors/readings.csv -o text", asAt("90e5ba2f"), oneType},
		{"millrace query input/sales.csv -o csv", asAt("90e5ba2f"), oneType},
		{"millrace query input/sales.csv -o json", asAt("90e5ba2f"), oneType},
		{"millrace query input/sales.csv -o text", asAt("90e5ba2f"), oneType},
	},
}

// A difference says exactly what today's program gives in place of one output of a release.
type difference struct {
	command string
	want    expectation
	reason  string
}

type expectation func(release session, command string) string

// replace expects the release's output with one change.
func replace(was, is string) expectation {
	return func(s session, command string) string { return strings.Replace(s.outputs[command], was, is, 1) }
}

// savesWindows reports whether a command prints a pipeline with windows. Its name has a checksum of its text.
func savesWindows(command string) bool {
	return strings.Contains(command, "--window") && strings.Contains(command, "--as-pipeline")
}

var guessedBound = regexp.MustCompile(`(?m)^ +(out_of_order|idle|max_ahead): .*\n`)

// withoutBound expects the release's pipeline with corrected windows.
func withoutBound(s session, command string) string {
	return guessedBound.ReplaceAllString(s.outputs[command], "")
}

// asAt expects what another release prints.
func asAt(release string) expectation {
	return func(s session, command string) string {
		s.program = cached(s.t, resolve(s.t, release), "cmd/millrace")
		return s.shell("", command)
	}
}

// allow replaces an output by what today's program must give.
func (s *session) allow(d difference) {
	want := d.want(*s, d.command)
	if was, ran := s.outputs[d.command]; !ran || was == want {
		s.t.Errorf("%s: remove the allowed difference, which does not apply (%s)", d.command, d.reason)
	}
	s.outputs[d.command] = want
}

// longestRow is the line with which a saved query takes the same long rows as the query. Releases up to v0.3.0 lack it.
var longestRow = regexp.MustCompile(`(?m)^ +max_line: 16MiB *\n`)
