package committed

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
)

// PartHash returns a hash of the path from a SQL query's inputs to one of its parts, which are the operators that the
// query compiles to. If the names of two parts differ only in a number, the hash shows whether they have changed places.
// Nothing outside the query affects the hash.
func PartHash(part *dsl.Node) string { return hashInputs(part, map[*dsl.Node]string{}) }

func hashInputs(n *dsl.Node, known map[*dsl.Node]string) string {
	if known[n] != "" {
		return known[n]
	}
	known[n] = digest(func(w io.Writer) {
		for _, edges := range n.Inputs {
			for _, e := range edges {
				if from := e.From; from.PartOf != n.PartOf {
					fmt.Fprintf(w, "input %q\n", e)
				} else if from.Kind == dsl.Operator {
					fmt.Fprintf(w, "%q of %s\n", from.Verb, hashInputs(from, known))
					describeNotes(w, from.Op.Notes, "")
				}
			}
		}
	})
	return known[n]
}

// partIdentity returns what tells a keyed part from the other parts of its query, or "" for any other node. A part's name
// has only its number, which changes when an edit adds or removes a part of the same kind.
func partIdentity(n *dsl.Node) string {
	id, isWindow := n.PartID()
	if id == "" || isWindow || n.Kind != dsl.Operator {
		return id
	}
	return id + PartHash(n)
}

// partMatch is a part of a query, and the name under which its state is stored.
type partMatch struct {
	node *dsl.Node
	name stableName
}

// matchParts finds the parts that the last epoch has under any name. It leaves out those of which a query has, or had, two.
func matchParts(nodes []*dsl.Node, last map[string]stableName) (found []partMatch) {
	type key struct{ query, identity string }
	now := map[key][]*dsl.Node{}
	for _, n := range nodes {
		isRenamed := n.Was != "" && n.Was != last[n.Name].Was
		if id := partIdentity(n); id != "" && !isRenamed {
			now[key{n.PartOf, id}] = append(now[key{n.PartOf, id}], n)
		}
	}
	for k, alike := range now {
		var had []stableName
		for name, stored := range last {
			if stored.Part == k.identity && strings.HasPrefix(name, k.query+"__") {
				had = append(had, stored)
			}
		}
		if len(alike) == 1 && len(had) == 1 {
			found = append(found, partMatch{alike[0], had[0]})
		}
	}
	return found
}

// isOfOtherPart reports whether a stable name that a new part would get holds the state of a removed part.
func isOfOtherPart(n *dsl.Node, as string, last map[string]stableName) bool {
	return n.PartOf != "" && slices.ContainsFunc(slices.Collect(maps.Values(last)), func(had stableName) bool { return had.As == as && had.Part != "" })
}

// StoredParts returns the identity of each part of a query in the last epoch, by the name that it had there.
func (ns *Names) StoredParts() map[string]string {
	parts := map[string]string{}
	for name, stored := range ns.loaded.Names[dsl.Operator.String()] {
		parts[name] = stored.Part
	}
	return parts
}

// IsSamePart reports whether a part has found its state by its identity, and not only by its number.
func (ns *Names) IsSamePart(n *dsl.Node) bool {
	var parts []*dsl.Node
	for _, f := range ns.plan.Stages {
		if f.Head.PartOf == n.PartOf {
			parts = append(parts, f.Head)
		}
	}
	return slices.ContainsFunc(matchParts(parts, ns.loaded.Names[dsl.Operator.String()]), func(m partMatch) bool { return m.node == n })
}
