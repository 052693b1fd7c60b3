package findings

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// Kind is the warnings of one rule, for people to read.
type Kind struct {
	First *spec.Error
	// More has a line for the nodes that draw the same warning, and one for each warning that says something else.
	More []string

	distinct int // the number of different warnings
}

// ByKind groups the warnings about g by their rules, in the order of the first of each.
func ByKind(g *dsl.Graph, warnings spec.Errors) (kinds []Kind) {
	for rest := slices.Clone(warnings); len(rest) > 0; {
		k := Kind{First: rest[0]}
		var alike []string
		rest = slices.DeleteFunc(rest[1:], func(w *spec.Error) bool {
			switch name := nodeAt(g, w.Pos); {
			case w.Rule != k.First.Rule:
				return false
			case name != "" && areAlike(w, k.First, name, nodeAt(g, k.First.Pos)):
				alike = append(alike, fmt.Sprintf("%s (%s)", name, lineOf(w.Pos)))
			default:
				k.More = append(k.More, w.Pos.String()+": "+Finding{Message: w.Message(), Hint: w.Hint}.text())
			}
			return true
		})
		k.distinct = 1 + len(k.More)
		if alike != nil {
			k.More = slices.Insert(k.More, 0, "likewise "+strings.Join(slices.Compact(alike), ", "))
		}
		kinds = append(kinds, k)
	}
	return kinds
}

// lineOf names the line of a position, and its file if that is a used one.
func lineOf(p spec.Pos) string {
	if p.UsedAt != nil {
		return fmt.Sprintf("%s:%d", p.File, p.Line)
	}
	return fmt.Sprint("line ", p.Line)
}

// areAlike reports whether two warnings say the same about the nodes with these names. One message can have several
// remedies, of which each node needs its own.
func areAlike(a, b *spec.Error, nameA, nameB string) bool {
	if a.Msg == b.Msg {
		return a.Hint == b.Hint || without(a.Hint, nameA) == without(b.Hint, nameB)
	}
	return without(a.Msg, nameA) == without(b.Msg, nameB)
}

// Count returns the number of warnings. The same warning about several nodes counts once.
func Count(kinds []Kind) (n int) {
	for _, k := range kinds {
		n += k.distinct
	}
	return n
}

// nodeAt returns the name of the last node that begins at or before a position, or "". A query's part has the query's name.
func nodeAt(g *dsl.Graph, p spec.Pos) (name string) {
	before := func(a, b spec.Pos) bool { return a.Compare(b) < 0 }
	var at spec.Pos
	for _, n := range g.Nodes {
		if before(at, n.Pos) && !before(p, n.Pos) && !strings.Contains(n.Name, ".") { // a dot marks a part of a node
			name, at = cmp.Or(n.PartOf, n.Name), n.Pos
		}
	}
	return name
}

// without returns a message with the first mention of a node left out, whose name can also be one of its words.
func without(message, name string) string {
	quoted := regexp.QuoteMeta(name)
	for _, pattern := range []string{`( of )` + quoted + `( |$)`, `(^| )` + quoted + `( |$)`} {
		if at := regexp.MustCompile(pattern).FindStringSubmatchIndex(message); at != nil {
			return message[:at[3]] + message[at[4]:]
		}
	}
	return message
}
