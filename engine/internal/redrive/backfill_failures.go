package redrive

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// failuresBytes keeps Misses well within the size of one record. It is room for about 50 000 offsets.
const failuresBytes = 512 << 10

// Failures collects the rows that fail in the backfill of a rebuild or rewind. It is safe for concurrent use, and a nil
// Failures collects nothing. A row counts only once EndEpoch keeps its epoch, since another attempt may succeed.
type Failures struct {
	mu      sync.Mutex
	open    []Failure
	tallies map[*dsl.Node]*Tally
	offsets map[failedAt][]int64
	bytes   int
	dropped map[*dsl.Node]bool // the nodes that have failures beyond failuresBytes, whose offsets were not kept
}

// Failure is a row that has failed at a node.
type Failure struct {
	Node *dsl.Node
	// Place is where the source has the row's record. It is zero downstream of an operator with state.
	Place Place
	Cause error
}

// Place is where a source has a record.
type Place struct {
	Split  string
	Offset int64
}

// Tally counts the rows that have failed at one node.
type Tally struct {
	Rows    int64
	Outages int64 // the part of Rows that failed because a service was unavailable
	// Places counts the rows by source record, as far as failuresBytes allows.
	Places map[Place]int64
	First  string // the position and the cause of the first failed row
}

// outage is the cause of a row that has failed only because a service was unavailable.
type outage interface {
	error
	Outage()
}

type failedAt struct {
	node  *dsl.Node
	split string
}

// NewFailures returns an empty collection.
func NewFailures() *Failures {
	return &Failures{tallies: map[*dsl.Node]*Tally{}, offsets: map[failedAt][]int64{}, dropped: map[*dsl.Node]bool{}}
}

// Add records a failed row of the open epoch.
func (f *Failures) Add(row Failure) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = append(f.open, row)
}

// EndEpoch keeps or forgets the rows of the open epoch.
func (f *Failures) EndEpoch(keep bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if keep {
		for _, row := range f.open {
			f.keep(row)
		}
	}
	f.open = nil
}

func (f *Failures) keep(row Failure) {
	t := f.tallies[row.Node]
	if t == nil {
		t = &Tally{Places: map[Place]int64{}, First: row.Cause.Error()}
		f.tallies[row.Node] = t
		if row.Place.Split != "" {
			t.First = fmt.Sprintf("row %s:%d: %s", row.Place.Split, row.Place.Offset, t.First)
		}
	}
	t.Rows++
	if _, is := errors.AsType[outage](row.Cause); is {
		t.Outages++
	}
	if row.Place.Split == "" {
		return
	}
	at, size := failedAt{row.Node, row.Place.Split}, len(strconv.FormatInt(row.Place.Offset, 10))+1
	if f.offsets[at] == nil {
		size += len(strconv.QuoteToASCII(at.split+at.node.Name)) + len(`"":{:[]},`)
	}
	if f.bytes+size > failuresBytes {
		f.dropped[row.Node] = true
		return
	}
	f.offsets[at], f.bytes = append(f.offsets[at], row.Place.Offset), f.bytes+size
	t.Places[row.Place]++
}

// At returns the rows that have failed at a node of the backfill, or nil. The backfill must have ended.
func (f *Failures) At(n *dsl.Node) *Tally { return f.tallies[n] }

// MissesOf returns the records that an operator lacks after a rebuild. backfill is the graph that the rebuild has run,
// and pipeline is the pipeline's own graph.
func (f *Failures) MissesOf(operator *dsl.Node, backfill, pipeline *dsl.Graph) Misses {
	f.mu.Lock()
	defer f.mu.Unlock()
	feeds := plan.Feeding(backfill, operator)
	m := Misses{
		All:     !slices.ContainsFunc(pipeline.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source && feeds[n] }),
		Failed:  map[string]map[string][]int64{},
		Partial: slices.ContainsFunc(slices.Collect(maps.Keys(f.dropped)), func(n *dsl.Node) bool { return feeds[n] }),
	}
	own := slices.DeleteFunc(slices.Clone(pipeline.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Operator || n.Name != operator.Name })
	for _, n := range plan.UpstreamOf(pipeline, own) {
		if n.Kind == dsl.Source && !feeds[n] && !m.All {
			m.Unread = append(m.Unread, n.Name)
		}
	}
	for at, offsets := range f.offsets {
		if !feeds[at.node] {
			continue
		}
		if m.Failed[at.split] == nil {
			m.Failed[at.split] = map[string][]int64{}
		}
		all := slices.Concat(m.Failed[at.split][at.node.Name], offsets) // a backfill can have copies of a node
		slices.Sort(all)
		m.Failed[at.split][at.node.Name] = slices.Compact(all)
	}
	return m
}
