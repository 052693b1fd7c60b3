package outputs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func at(offsets ...int64) *Mark { return &Mark{TopicID: "t", Offsets: offsets} }

func TestWhatFollowsAnEarlierSink(t *testing.T) {
	windows := Sink{Name: "s", Tagged: true, Bounded: true, Results: dsl.Results{Key: []string{"shop"}, Windows: "closed", Grid: "1h"},
		Encoding: Encoding{Format: "csv", Columns: []Column{{Name: "shop", Type: "int64"}, {Name: "n", Type: "int64"}}}}
	for name, c := range map[string]struct {
		was  func(*Sink)
		want string
	}{
		"the same":                      {func(*Sink) {}, ""},
		"another format":                {func(s *Sink) { s.Format = "json" }, "version"},
		"another order":                 {func(s *Sink) { s.Columns = []Column{s.Columns[1], s.Columns[0]} }, "version"},
		"another type of key":           {func(s *Sink) { s.Columns = []Column{{Name: "shop", Type: "string"}} }, "since version"},
		"another key":                   {func(s *Sink) { s.Key = []string{"n"} }, "since"},
		"other windows":                 {func(s *Sink) { s.Grid = "1d" }, "since"},
		"another name":                  {func(s *Sink) { s.Name = "r" }, "untagged"},
		"a join of the release before":  {func(s *Sink) { s.Tagged, s.Results = false, dsl.Results{} }, "untagged"},
		"that release on endless input": {func(s *Sink) { s.Tagged, s.Bounded = false, false }, ""},
	} {
		old, s := windows, windows
		c.was(&old)
		s.follow(&old, at(5), maxVersionBytes)
		var words []string
		for word, holds := range map[string]bool{"since": s.Since != nil, "version": s.Versions != nil, "untagged": s.Untagged != nil} {
			if holds {
				words = append(words, word)
			}
		}
		slices.Sort(words)
		if got := strings.Join(words, " "); got != c.want {
			t.Errorf("after %s: %q, want %q", name, got, c.want)
		}
	}
}

func TestVersionsAreBounded(t *testing.T) {
	for format, leftOut := range map[string]bool{"json": false, "csv": true} {
		var s Sink
		for i := range int64(2*maxVersions + 4) {
			old := s
			s.Encoding = Encoding{Format: format, Columns: []Column{{Name: fmt.Sprint("c", i), Type: "int64"}}}
			if i > 0 {
				s.follow(&old, at(i/2), maxVersionBytes) // every other version writes nothing
			}
		}
		if len(s.Versions) != maxVersions || s.Versions[0].Until.Offsets[0] != 2 || (s.Since != nil) != leftOut {
			t.Errorf("%s: %d versions from %+v, since %+v", format, len(s.Versions), s.Versions[0], s.Since)
		}
	}
}
