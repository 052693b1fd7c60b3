package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// keptName is the name under which a node keeps what it has in the log and on disk:
// state, positions, handles. It is that of the node's first day and does not change when
// the node is renamed.
//
// The simple way is to look under `was`, or under the node's name. That loses state when
// a node is renamed twice, when two change names, and when `was` is taken out of the
// file again. So every epoch records the names, and `was` counts once: in the first
// epoch of the file that says it.
type stableName struct {
	As  string `json:"as"`
	Was string `json:"was,omitempty"` // what the file says
}

// keptNames are the names of the nodes that keep something, by kind (dsl.Kind's text)
// and then by the node's name.
type stableNames map[string]map[string]stableName

// owners are the nodes of a kind by the names under which they keep what they have.
func (k stableNames) owners(kind dsl.Kind) map[string]string {
	nodes := map[string]string{}
	for node, name := range k[kind.String()] {
		nodes[name.As] = node
	}
	return nodes
}

// nameNodes finds the names of a graph's nodes. last are those of the last epoch; nil if
// there was none, or if it was written before epochs recorded names: then state is under
// `was`, if there is one, or under the node's name. dropped are names of operators' state
// that nobody goes on with.
func nameNodes(g *dsl.Graph, last stableNames, dropped []string) (stableNames, error) {
	byKind := map[dsl.Kind][]*dsl.Node{}
	for _, n := range g.Nodes {
		if n.Kind != dsl.Operator || keyed(n) {
			byKind[n.Kind] = append(byKind[n.Kind], n)
		}
	}
	names := stableNames{}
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
			return fmt.Errorf("%s: %s says that it was %s, but %s goes on with what that one had; take `was` out of one of them", n.Pos, n.Name, cmp.Or(n.Was, as), o.Name)
		}
		now[n.Name], owners[as] = stableName{as, n.Was}, n
		return nil
	}
	var others []*dsl.Node // that the last epoch does not know under any name
	for _, n := range nodes {
		from, known := last[n.Name]
		if !known || n.Was != "" && n.Was != from.Was {
			from, known = last[n.Was]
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
		for i := 2; (n.Was == "" || as != first) && owners[as] != nil || slices.Contains(dropped, as); i++ {
			as = fmt.Sprintf("%s~%d", first, i) // the name is that of a node that was renamed, or of dropped state
		}
		if err := take(n, as); err != nil {
			return nil, err
		}
	}
	return now, nil
}

// rename puts what the last epoch left under the names of this graph's nodes.
func (p *Pipeline) loadEpoch(log *splitsLog) error {
	moved, err := p.last.load(log)
	if err != nil {
		return err
	}
	p.loadProvisional(log)
	if !moved {
		return nil
	}
	// The stores were opened before the last epoch was known, to find out early whether
	// another process has them.
	if err := p.backend.closeStates(); err != nil {
		return err
	}
	return p.backend.openStates()
}
