package committed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// stableName is the name under which a node's state, positions and handles are stored. It is the node's original name and
// survives renames. An operator gets a new stable name when its state is replaced; see Switch.
//
// Looking up `was` or the current name would lose state when a node is renamed twice, two nodes swap names, or `was` is
// removed. So every epoch records the names, and `was` takes effect only in the first epoch of the pipeline file that
// declares it.
type stableName struct {
	As   string `json:"as"`
	Was  string `json:"was,omitempty"`  // `was` in the pipeline file
	Part string `json:"part,omitempty"` // see partIdentity
}

// StableNames holds the names of stateful nodes, by dsl.Kind string and then by node name.
type StableNames map[string]map[string]stableName

// Owners maps stable names to node names, for one kind of node.
func (k StableNames) Owners(kind dsl.Kind) map[string]string {
	nodes := map[string]string{}
	for node, name := range k[kind.String()] {
		nodes[name.As] = node
	}
	return nodes
}

// NameNodes assigns stable names to a graph's nodes. last holds the names of the last epoch, or
// is nil if none were recorded; `was` or the node's name then applies. dropped lists the names of
// discarded operator state.
func NameNodes(g *dsl.Graph, last StableNames, dropped []string) (StableNames, error) {
	byKind := map[dsl.Kind][]*dsl.Node{}
	for _, n := range g.Nodes {
		if n.Kind != dsl.Operator || plan.Keyed(n) {
			byKind[n.Kind] = append(byKind[n.Kind], n)
		}
	}
	names := StableNames{}
	for kind, nodes := range byKind {
		var err error
		var gone []string
		if kind == dsl.Operator {
			gone = dropped
		}
		if names[kind.String()], err = nameKind(nodes, last[kind.String()], gone); err != nil {
			return nil, err
		}
	}
	return names, nil
}

func nameKind(nodes []*dsl.Node, last map[string]stableName, dropped []string) (map[string]stableName, error) {
	now, owners := map[string]stableName{}, map[string]*dsl.Node{}
	take := func(n *dsl.Node, as string) error {
		if o := owners[as]; o != nil {
			return fmt.Errorf("%s: %s has `was: %s`, but %s already inherits from that component; remove `was` from one of them", n.Pos, n.Name, cmp.Or(n.Was, as), o.Name)
		}
		now[n.Name], owners[as] = stableName{as, n.Was, partIdentity(n)}, n
		return nil
	}
	var others []*dsl.Node // unknown to the last epoch under any name
	parts := matchParts(nodes, last)
	for _, n := range nodes {
		from, known := last[n.Name]
		if !known || n.Was != "" && n.Was != from.Was {
			from, known = last[n.Was]
		}
		if i := slices.IndexFunc(parts, func(m partMatch) bool { return m.node == n }); i >= 0 {
			from, known = parts[i].name, true
		} else if slices.ContainsFunc(parts, func(m partMatch) bool { return m.name.As == from.As }) {
			known = false // the part that had its number has another one now
		}
		if !known || slices.Contains(dropped, from.As) {
			others = append(others, n)
			continue
		}
		if err := take(n, from.As); err != nil {
			return nil, err
		}
	}
	for _, n := range others {
		first := cmp.Or(n.Was, n.Name)
		as := first
		for i := 2; (n.Was == "" || as != first || n.PartOf != "") && owners[as] != nil || isOfOtherPart(n, as, last) || slices.Contains(dropped, as); i++ {
			as = fmt.Sprintf("%s~%d", first, i) // a renamed node or dropped state has the name
		}
		if err := take(n, as); err != nil {
			return nil, err
		}
	}
	return now, nil
}

// RemovedSources returns the split count of each source of the last epoch that has no successor.
func RemovedSources(log *Recorded, now StableNames) map[string]int {
	gone := map[string]int{}
	owners, had := now.Owners(dsl.Source), log.Epoch.Names.Owners(dsl.Source)
	for k, s := range log.Splits {
		// A record without a position belongs to a partition, which is tracked by topic name.
		if s.Position != nil && owners[k.Source] == "" && (log.Epoch.Names == nil || had[k.Source] != "") {
			gone[k.Source]++
		}
	}
	return gone
}

// owned returns a copy of the entries whose stable names a node of the kind still has.
func owned[V any](entries map[string]V, names StableNames, kind dsl.Kind) map[string]V {
	owners, kept := names.Owners(kind), merged(entries, nil)
	maps.DeleteFunc(kept, func(as string, _ V) bool { return owners[as] == "" })
	return kept
}
