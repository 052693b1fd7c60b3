//go:build linux

package age

import (
	"flag"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
)

var days = flag.Int("age.days", 0, "the days that TestAge lasts; 0 skips it")

// dayLength is the least real time of a day. It bounds how many days a wait of some seconds in the program can span.
const dayLength = 350 * time.Millisecond

// These are in days.
const (
	week    = 7
	month   = 30
	quarter = 3 * month
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestAge(t *testing.T) {
	if *days == 0 {
		t.Skip("it takes minutes; run .ci/long age, or add -age.days 400")
	}
	s := newSite(t)
	history := levels{}
	defer func() { t.Logf("until day %d:\n%s", s.day, history.table()) }()
	for ; s.day < *days; s.day++ {
		evening := time.After(dayLength)
		s.disturb()
		s.feed()
		s.awaitResults()
		s.expireInput()
		if s.day%week == 1 {
			s.compressConfigs()
			history.add(s.day, s.measure())
		}
		<-evening
	}
	history.check(t)

	// The workers connect again, to a server that no longer trusts the certificates that they began with.
	s.crashServer()
	s.feed()
	s.awaitResults()
	s.until(func() error { return s.topics.compare("logs-days") })
	s.viewDashboard()
}

// disturb does what is due today. After the first month it ends neither the server nor the steady worker, since
// that would hide their leaks.
func (s *site) disturb() {
	switch {
	case s.day == 20:
		s.crashServer()
	case s.day%quarter == 25:
		s.renewCertificates()
	case s.day%month == 10:
		s.edit()
	case s.day%month == 17:
		s.crashWorker(s.day%quarter < month)
	}
}
