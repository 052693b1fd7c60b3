package errorreplay

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Count is a number of letters or records that have something in common.
type Count struct {
	Source string `json:"source,omitempty"`
	Node   string `json:"node,omitempty"`
	Reason string `json:"reason"` // the first member's reason, marked as an example if other members quote other values
	Count  int    `json:"count"`
}

// maxReasons bounds the reasons that a tally distinguishes.
const maxReasons = 200

// example ends the reason of a count whose members quote different values.
const example = " (for example)"

// values matches what differs between messages of one kind.
var values = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\d+`)

// tally counts by source, node and kind of reason. The zero value is empty.
type tally struct{ byKind map[Count]*Count }

func (t *tally) add(source, node, reason string, n int) {
	if t.byKind == nil {
		t.byKind = map[Count]*Count{}
	}
	kind := Count{Source: source, Node: node, Reason: values.ReplaceAllLiteralString(reason, "_")}
	if t.byKind[kind] == nil && len(t.byKind) >= maxReasons {
		source = ""
		node = ""
		reason = "other reasons"
		kind = Count{Reason: reason}
	}
	if t.byKind[kind] == nil {
		t.byKind[kind] = &Count{Source: source, Node: node, Reason: reason}
	}
	c := t.byKind[kind]
	c.Count += n
	if c.Reason != reason && !strings.HasSuffix(c.Reason, example) {
		c.Reason += example
	}
}

// counts returns all counts, the largest first.
func (t *tally) counts() []Count {
	all := []Count{}
	for _, c := range t.byKind {
		all = append(all, *c)
	}
	slices.SortFunc(all, func(a, b Count) int {
		return cmp.Or(b.Count-a.Count, strings.Compare(a.Source, b.Source), strings.Compare(a.Node, b.Node), strings.Compare(a.Reason, b.Reason))
	})
	return all
}
