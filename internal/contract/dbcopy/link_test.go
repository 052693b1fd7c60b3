package dbcopy

import (
	"log/slog"
	"strings"
	"testing"
)

func TestARequestStandsUntilALaterSnapshot(t *testing.T) {
	c := &Copy{Rebuild: []string{`public."a b"`}}
	at := func(name string, snapshot int64) *Table {
		return &Table{ID: name, Schema: "public", Name: name, Snapshot: snapshot}
	}
	c.Ask(at("asked", 3))
	c.Ask(at("asked", 2))
	if c.Requests() != 1 || c.Wanted(at("other", 3)) {
		t.Errorf("%d requests; another table is wanted: %v", c.Requests(), c.Wanted(at("other", 3)))
	}
	for _, name := range []string{"asked", "a b"} {
		for _, snapshot := range []int64{3, 4, 3, 4} { // an abort takes snapshot 4 back
			if got := c.Wanted(at(name, snapshot)); got != (snapshot == 3) {
				t.Errorf("%s at snapshot %d is wanted: %v", name, snapshot, got)
			}
		}
	}
}

func TestALinkLogsEachThingOnce(t *testing.T) {
	var log strings.Builder
	l := &Link{Copy: &Copy{Rebuild: []string{"", "a", "b", "typo"}}, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	l.SetSuspended([]Suspension{{Schema: "s", Name: "b", Reason: "no right", Fix: "grant it", Retrying: true}})
	for range 2 {
		l.SetSuspended([]Suspension{{Schema: "s", Name: "b", Reason: "no right", Fix: "grant it"}})
		l.SetTables([]*Table{{Schema: "s", Name: "a"}})
	}
	l.SetSuspended(nil)
	for _, want := range []string{"trying table s.b again", "table s.b is suspended: no right; grant it", "typo does nothing", "does nothing", "s.b is no longer suspended"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %q once:\n%s", want, &log)
		}
	}
}

func TestARunStopsOnlyIfNoSinkCopiesAnything(t *testing.T) {
	c := &Copy{}
	c.Source, c.Sinks = &Link{Copy: c}, []*Link{{Copy: c}, {Copy: c}}
	c.Source.SetTables([]*Table{{Name: "a"}, {Name: "b"}})
	both := []Suspension{{Name: "a"}, {Name: "b"}}
	c.Sinks[0].SetSuspended(both)
	for i, suspended := range [][]Suspension{both, nil, both[:1], {both[0], {Name: "b", Retrying: true}}} {
		c.Sinks[1].SetSuspended(suspended)
		if err := c.CheckSinks(); (err != nil) != (i == 0) {
			t.Errorf("with %v: %v", suspended, err)
		}
	}
}
