package reentry

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/millrace/millrace/dsl"
)

// Misses are the records that an operator did not get from its last rebuild. Their letters can still give them to it.
type Misses struct {
	// All is set if the rebuild read no source for it, but only the state of tables.
	All bool `json:"all,omitempty"`
	// Failed holds the ascending offsets of those that failed on their way, by split and by the node at which they did.
	Failed map[string]map[string][]int64 `json:"failed,omitempty"`
	// Partial is set if more have failed than Failed holds.
	Partial bool `json:"partial,omitempty"`
}

// failuresBytes keeps Misses well within the size of one record. It is room for about 50 000 offsets.
const failuresBytes = 512 << 10

// Failures collects the records that fail in a rebuild. It is safe for concurrent use, and nil collects nothing.
type Failures struct {
	mu      sync.Mutex
	offsets map[failedAt][]int64
	bytes   int
	dropped map[*dsl.Node]bool // the nodes of the failures for which there was no room
}

type failedAt struct {
	node  *dsl.Node
	split string
}

// NewFailures returns an empty collection.
func NewFailures() *Failures {
	return &Failures{offsets: map[failedAt][]int64{}, dropped: map[*dsl.Node]bool{}}
}

// Add notes that a row of a record has failed at a node.
func (f *Failures) Add(node *dsl.Node, split string, offset int64) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	at, size := failedAt{node, split}, len(strconv.FormatInt(offset, 10))+1
	if f.offsets[at] == nil {
		size += len(strconv.QuoteToASCII(split+node.Name)) + len(`"":{:[]},`)
	}
	if f.bytes+size > failuresBytes {
		f.dropped[node] = true
		return
	}
	f.offsets[at], f.bytes = append(f.offsets[at], offset), f.bytes+size
}

// MissesOf returns what an operator lacks after a rebuild that ran the graph replay for a pipeline.
func (f *Failures) MissesOf(operator *dsl.Node, replay, pipeline *dsl.Graph) Misses {
	f.mu.Lock()
	defer f.mu.Unlock()
	feeds := upstreamOf(replay, []*dsl.Node{operator})
	m := Misses{
		All:     !slices.ContainsFunc(pipeline.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source && feeds[n] }),
		Failed:  map[string]map[string][]int64{},
		Partial: slices.ContainsFunc(slices.Collect(maps.Keys(f.dropped)), func(n *dsl.Node) bool { return feeds[n] }),
	}
	for at, offsets := range f.offsets {
		if !feeds[at.node] {
			continue
		}
		if m.Failed[at.split] == nil {
			m.Failed[at.split] = map[string][]int64{}
		}
		all := slices.Concat(m.Failed[at.split][at.node.Name], offsets) // a replay can have copies of a node
		slices.Sort(all)
		m.Failed[at.split][at.node.Name] = slices.Compact(all)
	}
	return m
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
	return m.All
}

// Unsure returns a warning if an operator that a record avoids may lack it, and otherwise "".
func (r *Router) Unsure(rebuilt *dsl.Node) string {
	if !r.Rereads.Missed[r.StableName(rebuilt)].Partial {
		return ""
	}
	return "too many records failed in the last rebuild of " + rebuilt.Name + " to tell which it lacks; rebuild it again with the fixed version"
}
