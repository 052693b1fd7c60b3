//go:build unix

package compat

// allowed has the accepted differences. Only a corrected wrong result or an addition belongs here.
var allowed = []difference{}

// A difference says exactly what today's program gives in place of one output of the release.
type difference struct {
	command string
	want    expectation
	reason  string
}

type expectation func(release session, command string) string

// allow replaces an output by what today's program must give.
func (s *session) allow(d difference) {
	want := d.want(*s, d.command)
	if was, ran := s.outputs[d.command]; !ran || was == want {
		s.t.Errorf("%s: remove the allowed difference, which does not apply (%s)", d.command, d.reason)
	}
	s.outputs[d.command] = want
}
