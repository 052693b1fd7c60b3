package committed

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// TestNameKind gives a node what it had before, through every way of changing names.
// Each file is a list of NAME or NAME<WAS, and of !KEPT for state that is dropped from then on;
// what it keeps is NAME=KEPT.
func TestNameKind(t *testing.T) {
	for _, test := range []struct{ name, files, want string }{
		{"nothing changes", "a b, a b", "a=a b=b"},
		{"renamed", "a, b<a, b<a", "b=a"},
		{"renamed twice", "a, b<a, c<b, c<b", "c=a"},
		{"was is taken out again", "a, b<a, b", "b=a"},
		{"and back", "a, b<a, a<b, a", "a=a"},
		{"swapped", "a b, a<b b<a, a<b b<a", "a=b b=a"},
		{"in a circle", "a b c, a<b b<c c<a, a b c", "a=b b=c c=a"},
		{"the old name is used again", "a, b<a, a b", "a=a~2 b=a"},
		{"renamed without was", "a, b", "b=b"},
		{"was comes too late", "a, b, b<a", "b=a"},
		{"two say the same", "a, b<a, b c<a", "refused"},
		{"dropped", "a, a !a", "a=a~2"},
		{"dropped, and then renamed", "a, a !a, b<a, a b", "a=a~3 b=a~2"},
		{"dropped under a new name", "a, b<a, b !a", "b=b"},
		{"comes back after it was dropped", "a, b !a, a b", "a=a~2 b=b"},
		{"was what has been dropped", "a, b !a, b c<a", "b=b c=a~2"},
	} {
		var names map[string]stableName
		var dropped []string
		got := ""
		for file := range strings.SplitSeq(test.files, ", ") {
			var nodes []*dsl.Node
			for node := range strings.FieldsSeq(file) {
				if as, drop := strings.CutPrefix(node, "!"); drop {
					dropped = append(dropped, as)
					continue
				}
				name, was, _ := strings.Cut(node, "<")
				nodes = append(nodes, &dsl.Node{Name: name, Was: was})
			}
			var err error
			if names, err = nameKind(nodes, names, dropped); err != nil {
				got = "refused"
				break
			}
			var all []string
			for _, name := range slices.Sorted(maps.Keys(names)) {
				all = append(all, name+"="+names[name].As)
			}
			got = strings.Join(all, " ")
		}
		if got != test.want {
			t.Errorf("%s (%s): %s, want %s", test.name, test.files, got, test.want)
		}
	}
}

// TestRenamedTopicSource: positions in a topic belong to the topic, whatever its source is
// called, so none are left behind.
func TestRenamedTopicSource(t *testing.T) {
	log := &Recorded{Splits: map[SplitKey]SplitState{{"clicks", "0"}: {Known: true}, {"files", "a.log"}: {Known: true, Position: []byte{1}}}}
	log.Epoch = Record{Epoch: 3, Names: StableNames{"source": {"clicks": {As: "clicks"}, "files": {As: "files"}}}}
	got := RemovedSources(log, StableNames{"source": {"events": {As: "events"}}})
	if want := map[string]int{"files": 1}; !maps.Equal(got, want) {
		t.Errorf("left behind: %v, want %v", got, want)
	}
}
