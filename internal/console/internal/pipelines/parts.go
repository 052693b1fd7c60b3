package pipelines

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// The engine runs some nodes of a file as several, such as an aggregate and the expressions over its results. It
// names the further parts NODE.PART. A query has parts too. The console shows one box for each node of the file.

// boxID returns the ID of the file's node that n is, or is a part of.
func boxID(n *dsl.Node) string {
	if n == nil || n.Kind == dsl.Sink {
		return nodeID(n)
	}
	name, _, _ := strings.Cut(n.Name, ".")
	return cmp.Or(n.PartOf, name)
}

// partsOf returns a node of the file and its parts, in the graph's order.
func partsOf(g *dsl.Graph, id string) []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(g.Nodes), func(n *dsl.Node) bool { return boxID(n) != id })
}

// outlet returns the part that emits the rows of a node of the file.
func outlet(g *dsl.Graph, n *dsl.Node) *dsl.Node {
	if i := slices.IndexFunc(g.Nodes, func(part *dsl.Node) bool { return n.Kind == dsl.Operator && part.Name == n.Name+".results" }); i >= 0 {
		return g.Nodes[i]
	}
	return n
}

// boxes turns the counters of g's nodes into those of the file's.
func boxes(g *dsl.Graph, all []pipeview.Node) (shown []pipeview.Node) {
	for i, n := range g.Nodes {
		if nodeID(n) != boxID(n) {
			continue
		}
		box, out := all[i], all[slices.Index(g.Nodes, outlet(g, n))]
		box.RowsOut, box.RateOut = out.RowsOut, out.RateOut
		for k, part := range g.Nodes {
			if k != i && boxID(part) == box.ID {
				addPart(&box, all[k])
			}
		}
		shown = append(shown, box)
	}
	return shown
}

func addPart(box *pipeview.Node, part pipeview.Node) {
	box.Late, box.Errors = box.Late+part.Late, box.Errors+part.Errors
	box.Busy = min(1, box.Busy+part.Busy)
	box.Waiting, box.LastError = min(box.Waiting, 1-box.Busy), cmp.Or(box.LastError, part.LastError)
	if box.State == nil || part.State == nil {
		box.State = cmp.Or(box.State, part.State)
		return
	}
	s, o := box.State, part.State
	s.Bytes += o.Bytes
	s.Keys += o.Keys
	s.DiskBytes += o.DiskBytes
	s.KeysOnDisk += o.KeysOnDisk
	s.Misses += o.Misses
	s.MissRate += o.MissRate
	s.Evictions += o.Evictions
	s.StalledSeconds += o.StalledSeconds
}
