//go:build unix

package compat

import (
	"regexp"
	"strings"
)

// This file has the accepted differences. Only a corrected wrong result or an addition belongs here.

const noBound = "a correction: the pipeline had a bound that was guessed from a sample, and lost the rows beyond it"

// A difference says exactly what today's program gives in place of one output of the release.
type difference struct {
	command string
	want    expectation
	reason  string
}

type expectation func(release session, command string) string

// savesWindows reports whether a command prints a pipeline with windows. Its name has a checksum of its text.
func savesWindows(command string) bool {
	return strings.Contains(command, "--window") && strings.Contains(command, "--as-pipeline")
}

var guessedBound = regexp.MustCompile(`(?m)^ +(out_of_order|idle|max_ahead): .*\n`)

// withoutBound expects the release's pipeline with corrected windows.
func withoutBound(s session, command string) string {
	return guessedBound.ReplaceAllString(s.outputs[command], "")
}

// allow replaces an output by what today's program must give.
func (s *session) allow(d difference) {
	want := d.want(*s, d.command)
	if was, ran := s.outputs[d.command]; !ran || was == want {
		s.t.Errorf("%s: remove the allowed difference, which does not apply (%s)", d.command, d.reason)
	}
	s.outputs[d.command] = want
}

// longestRow is the line with which a saved query takes the same long rows as the query. v0.3.0 lacks it.
var longestRow = regexp.MustCompile(`(?m)^ +max_line: 16MiB *\n`)
