//go:build unix

package compat

import (
	"regexp"
	"slices"
	"strings"
)

// allowed has the accepted differences. Only a corrected wrong result or an addition belongs here.
var allowed = []difference{
	{"run examples/clickstream/pipeline.yaml", without("T11:30:16Z"), openWindows},
	{"consume visits", without("T11:30:16Z"), openWindows},
	{"run examples/revenue/pipeline.yaml", without("2026-03-30"), openWindows},
	{"consume revenue", without("2026-03-30"), openWindows},
	{"run examples/sensors/pipeline.yaml", without("cellar.*T08:(30|35|40):00Z"), openWindows},
	{"consume sensors", without("cellar.*T08:(30|35|40):00Z"), openWindows},
	{"run examples/web-log/pipeline.yaml", without("T08:02:00Z"), openWindows},
	{"consume web-minutes", without("T08:02:00Z"), openWindows},
	{"run pipeline.example.yaml", without("T12:09:00Z|T12:10:00Z"), openWindows},
	{"consume ad-minutes", without("T12:09:00Z|T12:10:00Z"), openWindows},
	{`millrace query "SELECT ad, window_start, clicks, spend FROM 'ad_metrics:minutes'" 2> /dev/null`, without("T12:09:00Z|T12:10:00Z"), openWindows},
	{"millrace query clicks --from -15m --where 'status >= 500' --select at,path", without("2099"), futureRows},
	{"millrace query clicks --from -1h --skew 10m", without("2099"), futureRows},
}

const (
	openWindows = "a stream gets no open window from a run that can be continued"
	futureRows  = "a relative range ends at the present"
)

// A difference says exactly what today's program gives in place of one output of the release.
type difference struct {
	command string
	want    expectation
	reason  string
}

type expectation func(release session, command string) string

// without expects the release's output, except the lines that match a pattern.
func without(pattern string) expectation {
	return func(release session, command string) string {
		lines := slices.Collect(strings.Lines(release.outputs[command]))
		return strings.Join(slices.DeleteFunc(lines, regexp.MustCompile(pattern).MatchString), "")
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
