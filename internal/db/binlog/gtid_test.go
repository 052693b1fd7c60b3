package binlog

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const someUUID = "3e11fa47-71ca-11e1-9e33-c80aa9429562"

// parse reads a set in which U stands for a UUID.
func parse(t *testing.T, text string) (s Set) {
	if err := s.UnmarshalText([]byte(strings.ReplaceAll(text, "U", someUUID))); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSetsAgreeWithBits(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	gtid := func(bit int) GTID { return GTID{series{tag: "t"[:bit/8], domain: noDomain}, 0, uint64(1 + bit%8)} }
	set := func(bits int) (s Set) {
		for _, bit := range r.Perm(16) {
			if bits>>bit&1 != 0 {
				s.Add(gtid(bit))
			}
		}
		return s
	}
	for range 1000 {
		x, y, bit := r.IntN(1<<16), r.IntN(1<<16), r.IntN(16)
		a, b := set(x), parse(t, set(y).String())
		if a.Union(b).String() != set(x|y).String() || a.Intersect(b).String() != set(x&y).String() ||
			a.Covers(b) != (y&^x == 0) || !a.Covers(set(x&y)) || a.Contains(gtid(bit)) != (x>>bit&1 != 0) {
			t.Fatalf("wrong for %v and %v", a, b)
		}
	}
}

func TestSets(t *testing.T) {
	a, b := parse(t, "1-1-5,0-1-9"), parse(t, "0-2-12,2-1-1")
	promoted := &Server{mariaDB: true, id: "2", Executed: b, history: []GTID{{server: 1, number: 7}, {server: 2, number: 12}}}
	_, before, _ := promoted.LastOwn(parse(t, "0-2-10"))
	for want, got := range map[string]Set{
		"U:1-5:7,U:a:2":      parse(t, "U:7:1-3:A:2,\nU:4-5"),
		"0-2-12,1-1-5,2-1-1": a.Union(b),
		"0-1-9":              b.Intersect(a),
		"0-1-7":              promoted.Shared(a),
		"0-2-9,2-1-1":        before,
	} {
		if got.String() != strings.ReplaceAll(want, "U", someUUID) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	for _, text := range []string{"0-1", "0-1-2x", "-1-1-1", someUUID, someUUID + ":0", someUUID + ":3-2"} {
		if new(Set).UnmarshalText([]byte(text)) == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func FuzzSet(f *testing.F) {
	f.Add(someUUID + ":1-5:9:tag:3,0-1-2")
	f.Fuzz(func(t *testing.T, text string) {
		var s Set
		if s.UnmarshalText([]byte(text)) != nil {
			return
		}
		if s.encode(); parse(t, s.String()).String() != s.String() || !s.Intersect(s).Covers(s) {
			t.Errorf("%v changes", s)
		}
	})
}
