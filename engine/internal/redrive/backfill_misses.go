package redrive

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Misses are the records that an operator did not get from its last rebuild. Their letters can still give them to it.
type Misses struct {
	// All is set if the rebuild read no source for it, but only the state of tables.
	All bool `json:"all,omitempty"`
	// Unread lists the sources before it that the rebuild did not read, if it read others.
	Unread []string `json:"unread,omitempty"`
	// Failed holds the ascending offsets of those that failed on their way, by split and by the node at which they did.
	Failed map[string]map[string][]int64 `json:"failed,omitempty"`
	// Partial is set if more have failed than Failed holds.
	Partial bool `json:"partial,omitempty"`
}

// missed reports whether an operator's last rebuild has failed on a request's record, on the way that its letter
// failed on. A failure on another branch does not count: the operator has had the row of this one.
func (r *Router) missed(stableName string, source *dsl.Node, q *Request) bool {
	m := r.Rereads.Missed[stableName]
	for node, offsets := range m.Failed[q.Record.Split] {
		if _, found := slices.BinarySearch(offsets, q.Record.Offset); !found {
			continue
		}
		onTheWay := func(to string) bool {
			return to == node || r.Precedes(source, to, node) || r.Precedes(source, node, to) || len(nodesNamed(r.Plan, source, node)) == 0
		}
		if slices.ContainsFunc(q.Towards, onTheWay) {
			return true
		}
	}
	return m.All || slices.Contains(m.Unread, source.Name) || slices.Contains(m.Unread, source.Was)
}

// Unsure returns a warning if an operator that a record avoids may lack it, and otherwise "".
func (r *Router) Unsure(rebuilt *dsl.Node) string {
	if !r.Rereads.Missed[r.StableName(rebuilt)].Partial {
		return ""
	}
	return "too many records failed in the last rebuild of " + rebuilt.Name + " to tell which it lacks; rebuild it again with the fixed version"
}
