package monitor

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
)

// report is a shard's counters as other workers read them, in JSON. It has no text from rows or errors, since a
// principal that may read the shards topic need not be allowed to read the input.
type report struct {
	Run          uint64          `json:"run"`
	Status       Status          `json:"status"`
	RowsIn       int64           `json:"rows_in,omitzero"`
	RowsWritten  int64           `json:"rows_written"`
	Late         int64           `json:"late,omitzero"`
	Commits      int64           `json:"commits,omitzero"`
	Aborts       int64           `json:"aborts,omitzero"`
	CommitMedian time.Duration   `json:"commit_ns,omitzero"`
	Watermark    time.Time       `json:"watermark,omitzero"`
	Fronts       WatermarkStatus `json:"fronts,omitzero"`
	Throttle     Throttle        `json:"throttle,omitzero"`
	Totals       Totals          `json:"totals,omitempty"` // without the causes
	Nodes        []nodeReport    `json:"nodes"`
	Edges        [][2]int64      `json:"edges"` // rows and bytes, in the order of Stats.Edges
}

// nodeReport has the numbers of a NodeStats.
type nodeReport struct {
	Name      string    `json:"name"`
	Kind      dsl.Kind  `json:"kind"`
	Counts    []int64   `json:"counts"` // see counts
	Tasks     int       `json:"tasks,omitzero"`
	Watermark time.Time `json:"watermark,omitzero"`
	Metered   bool      `json:"metered,omitzero"`
	LagKnown  bool      `json:"lag_known,omitzero"`
	Remote    bool      `json:"remote,omitzero"`
	Outage    bool      `json:"outage,omitzero"`
	NoTopic   bool      `json:"no_topic,omitzero"`
}

// counts returns the node's integers in the order of a report. Other versions read it, so add only at the end.
func (s *NodeStats) counts() []*int64 {
	return []*int64{
		&s.In, &s.Out, &s.Late, &s.Errors, &s.Outdated, &s.BytesIn, &s.BytesOut,
		(*int64)(&s.Busy), (*int64)(&s.Idle), (*int64)(&s.Backpressured), &s.Lag.Rows, (*int64)(&s.Lag.Time),
		&s.StateBytes, &s.StateKeys, &s.StateDiskBytes, &s.StateKeysOnDisk, &s.StateMisses, &s.StateEvictions, (*int64)(&s.StateStalled),
		&s.Remote.BacklogBytes, &s.Remote.SnapshotRows, &s.Remote.SnapshotTotal, &s.Remote.RewrittenBytes,
		&s.Migration.Partitions, &s.Migration.Done, &s.Migration.Visited, &s.Migration.Failed, &s.TooOld, &s.HeldBack,
	}
}

// Report returns this shard's counters, lag and watermark, for the other workers.
func (p *Progress) Report() []byte { return p.encode(p.measure()) }

// Summary returns the same Stats as Snapshot, and a function that encodes them in the form of Report.
func (p *Progress) Summary() (Stats, func() []byte) {
	sum := p.sum()
	return sum.Stats, func() []byte { return p.encode(sum) }
}

func (p *Progress) encode(s shardStats) []byte {
	r := report{Run: p.run, Status: s.Status, RowsIn: s.RowsIn, RowsWritten: s.RowsWritten, Late: s.Late, Commits: s.Commits, Aborts: s.Aborts, CommitMedian: s.CommitMedian}
	r.Fronts, r.Totals = s.watermarkStatus, s.Totals.WithoutCauses()
	r.Throttle = s.throttle
	r.Watermark = eventtime.Time(p.Watermark.Load())
	for i, n := range s.Nodes {
		node := nodeReport{
			Name: n.Name, Kind: n.Kind, Tasks: n.Tasks, Watermark: n.Watermark, NoTopic: n.NoTopic,
			Metered: s.metered[i], LagKnown: n.Lag.Known, Remote: n.Remote.Reported, Outage: n.Remote.Outage != "",
		}
		for _, count := range n.counts() {
			node.Counts = append(node.Counts, *count)
		}
		r.Nodes = append(r.Nodes, node)
	}
	for _, e := range s.Edges {
		r.Edges = append(r.Edges, [2]int64{e.Rows, e.Bytes})
	}
	encoded, _ := json.Marshal(r) // eventtime.Time yields only years that JSON has
	return encoded
}

// toStats converts a decoded report back to counters. EdgeStats.Edge is unset, since a report has only the numbers.
func (r *report) toStats() shardStats {
	t := shardStats{watermarkStatus: r.Fronts, throttle: r.Throttle, Stats: Stats{
		Status: r.Status, RowsIn: r.RowsIn, Late: r.Late, Commits: r.Commits, Aborts: r.Aborts, CommitMedian: r.CommitMedian,
		Watermark: r.Watermark, HasTime: !r.Watermark.IsZero(), Totals: r.Totals,
	}}
	for _, node := range r.Nodes {
		n := NodeStats{
			Name: node.Name, Kind: node.Kind, Tasks: node.Tasks, Watermark: node.Watermark, NoTopic: node.NoTopic,
			Lag: Lag{Known: node.LagKnown}, Remote: Remote{Reported: node.Remote},
		}
		if node.Outage {
			n.Remote.Outage = fmt.Sprintf("%s %s is unavailable; the worker that runs it has the cause", n.Kind, n.Name)
		}
		for i, count := range n.counts() {
			if i < len(node.Counts) {
				*count = node.Counts[i]
			}
		}
		t.Nodes, t.metered = append(t.Nodes, n), append(t.metered, node.Metered)
	}
	for _, e := range r.Edges {
		t.Edges = append(t.Edges, EdgeStats{Rows: e[0], Bytes: e[1]})
	}
	t.total()
	t.RowsWritten = r.RowsWritten
	return t
}
