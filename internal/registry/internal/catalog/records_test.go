package catalog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// compact keeps the last record of each key, and no tombstone.
func compact(log []Record) (kept []Record) {
	for i, r := range log {
		if r.Value != nil && !slices.ContainsFunc(log[i+1:], func(later Record) bool { return string(later.Key) == string(r.Key) }) {
			kept = append(kept, r)
		}
	}
	return kept
}

func (c *Catalog) dump() string {
	return fmt.Sprintf("%s %v %d %v", marshal(c.subjects), c.settings, c.highest, c.foreign)
}

// The topic begins with keys that other registries spell differently.
func TestCompactionChangesNothingAndIDsKeepTheirMeaning(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(10, 200)) {
		r := rand.New(rand.NewPCG(seed, 0))
		log := []Record{
			{[]byte(`{"keytype":"SCHEMA","subject":"0","version":1,"magic":1,"seq":0,"node":1}`), []byte(`{"id":1,"schema":"\"int\""}`)},
			{[]byte(`{"subject":"0","version":1,"magic":1,"keytype":"SCHEMA"}`), []byte(`{"id":1,"schema":"\"int\""}`)},
			{[]byte(`{"subject":"0","magic":0,"keytype":"CONFIG"}`), []byte(`{"compatibilityLevel":"NONE"}`)},
		}
		log = append(log, new(Catalog).Apply(log).Seal(nil)...)
		c, meanings := new(Catalog).Apply(log), map[int32]string{1: `"int"`}
		for range 100 {
			subject, permanent := fmt.Sprint(r.IntN(2)), r.IntN(2) == 0
			var change []Record
			var err error
			switch r.IntN(5) {
			case 0:
				_, change, err = c.DeleteSubject(subject, permanent)
			case 1:
				_, change, err = c.DeleteVersion(subject, 1+r.IntN(3), permanent)
			case 2:
				change, err = c.SetLevel(subject, levels[r.IntN(len(levels))])
			default:
				var s *Schema
				if s, change, err = c.Register(Schema{Subject: subject, Text: []string{`"int"`, `"long"`, `"double"`, `"string"`}[r.IntN(4)]}); err == nil {
					if old, ok := meanings[s.ID]; ok && old != s.Text {
						t.Fatalf("ID %d was %s, and is now %s", s.ID, old, s.Text)
					}
					meanings[s.ID] = s.Text
				}
			}
			if err != nil {
				continue
			}
			before, sealed := c.dump(), c.Seal(change)
			next := c.Apply(sealed)
			if c.dump() != before {
				t.Fatal("Apply has changed the old catalog")
			}
			log = compact(append(log, sealed...))
			if c = new(Catalog).Apply(log); c.dump() != next.dump() {
				t.Fatalf("before compaction:\n%s\nafter:\n%s", next.dump(), c.dump())
			}
		}
	}
}
