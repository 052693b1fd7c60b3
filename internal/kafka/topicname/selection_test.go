package topicname

import (
	"slices"
	"testing"
)

func TestSelectionHas(t *testing.T) {
	for selection, want := range map[Selection][]string{
		"":                  nil,
		"a":                 {"a"},
		"*":                 {"a", "a-1", "a-12", "b"},
		"a-?,b":             {"a-1", "b"},
		"a*,!a-1*":          {"a"},
		"a*,!a-*,a-1":       {"a", "a-1"},
		"a.changelog,_*,b*": {"a.changelog", "b"},
	} {
		all := []string{"", "_schemas", "a", "a-1", "a-12", "a.changelog", "a.outbox.x", "a" + LateSuffix, "a" + OutdatedSuffix, "a" + DeletedSuffix, "b"}
		if got := slices.DeleteFunc(all, func(topic string) bool { return !selection.Has(topic) }); !slices.Equal(got, want) {
			t.Errorf("%q selects %q, want %q", selection, got, want)
		}
	}
}

func textsOf(alphabet string, length int) []string {
	all := []string{""}
	for i := 0; len(all[i]) < length; i++ {
		for _, c := range alphabet {
			all = append(all, all[i]+string(c))
		}
	}
	return all[1:]
}

func TestOverlapsAgreesWithTryingAllNames(t *testing.T) {
	patterns, names := textsOf("ab*?", 3), textsOf("ab", 6)
	for _, a := range patterns {
		for _, b := range patterns {
			s, other := Selection(a), Selection(b)
			if want := slices.ContainsFunc(names, func(name string) bool { return s.Has(name) && other.Has(name) }); s.Overlaps(other) != want {
				t.Fatalf("%q overlaps %q: want %t", a, b, want)
			}
			if rest := s.Without(b); s.HasPatterns() && (rest.Overlaps(other) || slices.ContainsFunc(names, func(name string) bool { return rest.Has(name) != (s.Has(name) && !other.Has(name)) })) {
				t.Fatalf("%q without %q is %q", a, b, rest)
			}
		}
	}
}

func TestSplitNumbersNeverChange(t *testing.T) {
	if one, several := Selection("a").SplitNumber("a", 3), Selection("a*").SplitNumber("a", 3); one != 3 || several != 0x640c292f {
		t.Errorf("got %d and %#x", one, several)
	}
}
