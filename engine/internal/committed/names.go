package committed

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Names gives each stateful node its stable name, under which the node's state, positions and handles are stored. A stable
// name is the node's original name, and survives renames.
//
// Looking up `was` or the current name would lose state when a node is renamed twice, two nodes swap names, or `was` is
// removed. So every epoch records the names, and the next take-over derives its names from that record.
//
//  1. No two nodes of one kind have the same stable name.
//  2. `was` takes effect only in the first epoch of the pipeline file that declares it.
//  3. No operator has a name in Dropped after a load, since the changelog may still hold other state under that name.
//  4. Between two loads, only a [Switch] changes a name.
type Names struct {
	plan   *plan.Plan
	loaded *Record

	StableNames          // as the next epoch records them; replaced, never changed, since a backfill shares them
	Dropped     []string // the stable names of unused state that the changelog may still have
}

// load names the nodes after an epoch, and reports whether the name of any operator has changed. It keeps the names that
// the caller has added to Dropped.
func (ns *Names) load(last *Record) (moved bool, err error) {
	for _, as := range last.Dropped {
		if !slices.Contains(ns.Dropped, as) {
			ns.Dropped = append(ns.Dropped, as)
		}
	}
	names, err := NameNodes(ns.plan.Graph, last.Names, ns.Dropped)
	if err != nil {
		return false, err
	}
	for _, f := range ns.plan.Stages {
		moved = moved || ns.Of(f.Head) != names[dsl.Operator.String()][f.Head.Name].As
	}
	ns.StableNames = names
	return moved, nil
}

// differFrom reports whether the next epoch records other names than the last.
func (ns *Names) differFrom(last *Record) bool {
	return !maps.EqualFunc(ns.StableNames, last.Names, maps.Equal) || len(ns.Dropped) > len(last.Dropped) || len(ns.RemovedIntakes(last)) > 0
}

// Of returns the name under which a node's state and positions are stored. Before Load has run, it returns the
// node's `was`, or else its name.
func (ns *Names) Of(n *dsl.Node) string {
	return cmp.Or(ns.StableNames[n.Kind.String()][n.Name].As, n.Was, n.Name)
}

// rename gives operators their new stable names, and drops the old names.
func (ns *Names) rename(to renames) {
	ns.Dropped = slices.Concat(ns.Dropped, slices.Sorted(maps.Keys(to)))
	operators := maps.Clone(ns.StableNames[dsl.Operator.String()])
	for node, name := range operators {
		operators[node] = stableName{to.of(name.As), name.Was, name.Part}
	}
	ns.StableNames = merged(ns.StableNames, StableNames{dsl.Operator.String(): operators})
}

// ownTarget begins the TargetID of a sink whose target is known only by the sink's name.
const ownTarget = "sink "

// TargetID identifies what a sink writes to, so that a renamed sink keeps its rows and a sink with
// another target starts empty.
func (ns *Names) TargetID(sink *dsl.Node) string {
	id := digest(func(w io.Writer) { fmt.Fprintf(w, "%q %q", sink.Verb, plan.Target(sink)) })
	if plan.Target(sink) == "" || ns.plan.SharesTarget(sink) {
		return ownTarget + ns.Of(sink) + " " + id
	}
	return id
}

// stableName is the record of one node's name.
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
		if s.Position != nil && owners[k.Source] == "" && had[k.Source] != "" {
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
