package redrive

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// Misses are the records that an operator did not get from its last rebuild. A redrive of their dead letters can still
// give them to the operator.
type Misses struct {
	// All is set if the rebuild read no source for the operator, but only the state of tables.
	All bool `json:"all,omitempty"`
	// Unread lists the operator's upstream sources that the rebuild did not read, if it read other sources.
	Unread []string `json:"unread,omitempty"`
	// Failed holds the ascending offsets of the records that failed on their way to the operator, by split and by the
	// node at which they failed.
	Failed map[string]map[string][]int64 `json:"failed,omitempty"`
	// Partial is set if more records have failed than Failed holds.
	Partial bool `json:"partial,omitempty"`
}

// missed reports whether an operator's last rebuild did not give it a request's record: the rebuild did not read the
// source, or the record failed again on the same branch as in its dead letter. A failure on another branch does not
// count, since the operator has then received the row of the letter's branch.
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

// Unsure returns a warning if a rebuilt operator, which a redriven record skips, may lack that record after all.
// Otherwise it returns "".
func (r *Router) Unsure(rebuilt *dsl.Node) string {
	if !r.Rereads.Missed[r.StableName(rebuilt)].Partial {
		return ""
	}
	return "too many records failed in the last rebuild of " + rebuilt.Name + " to tell which it lacks; rebuild it again with the fixed version"
}
