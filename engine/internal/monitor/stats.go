package monitor

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// Stats holds a worker's counters since Open, over all shards that it has run. Except in RowsIn and RowsWritten,
// retried rows count again.
type Stats struct {
	// Totals is the exception: it covers the whole pipeline, as of this worker's last commit or take-over. It is nil on
	// a standby and while several workers share the pipeline; an Overview has it then.
	Totals Totals

	Nodes []NodeStats // in the graph's order
	// RowsIn is the number of rows that sources read in committed epochs.
	RowsIn int64
	// RowsWritten is the part of RowsOut that was in committed epochs.
	RowsWritten int64
	// RowsOut is the sum over sinks, and Errors over all nodes. Late counts a row once, however many operators refuse it.
	RowsOut, Late, Errors int64
	Epoch                 uint64 // the last committed epoch
	Commits, Aborts       int64  // since Open
	CommitMedian          time.Duration
	// Watermark is the least watermark over all splits, MinTime before the first row.
	Watermark time.Time
	HasTime   bool
	Ended     bool // all sources are bounded and read to their end
	// Reread is how many rows have been read again, while state is rebuilt.
	Reread int64
	// Restored is how many of the changelog's ToRestore offsets have been read, while state is restored.
	// Both are 0 at other times.
	Restored, ToRestore int64

	Status      Status
	StatusSince time.Time
	Cause       string // the reason for StatusRetrying or StatusFailed, with secrets hidden

	Edges []EdgeStats // one per port that a node reads, in the graph's order
	// Lag has the total rows and the longest time of the sources that can report their lag. It is unknown if no source
	// can, or if such a source does not answer.
	Lag Lag
	// LastCommit is zero before the first commit since Open. An idle pipeline rarely commits.
	LastCommit time.Time
	// EpochDurations and CommitDurations cover committed epochs. An epoch includes its commit.
	EpochDurations, CommitDurations Histogram

	// Counters holds what operators count themselves, by node and name. It is nil if none does.
	Counters map[string]map[string]int64
	// Losses holds the losses of committed epochs, and the losses that connectors have reported.
	Losses []Loss
	// Suspended is empty on a worker that does not run shard 0.
	Suspended []SuspendedTable
	// Delays has an entry for each source that has kept results waiting for five seconds, while the status is
	// StatusRunning. If several workers share the pipeline, only an Overview sees enough shards to find the delays.
	// While a quota throttles the writes, it also has an entry without a source, whose cause is "quota".
	Delays []Delay
}

// SuspendedTable is a table that a database copy has stopped updating because of a fault. Secrets are hidden.
type SuspendedTable struct {
	Node     string   `json:"node"` // the source or sink that has found the fault
	NodeKind dsl.Kind `json:"node_kind"`
	Table    string   `json:"table"` // as schema.table of the source
	Reason   string   `json:"reason"`
	Fix      string   `json:"fix,omitempty"`
}

// count adds to the Counters of a node.
func (s *Stats) count(node string, values map[string]int64) {
	for name, v := range values {
		if s.Counters == nil {
			s.Counters = map[string]map[string]int64{}
		}
		if s.Counters[node] == nil {
			s.Counters[node] = map[string]int64{}
		}
		s.Counters[node][name] += v
	}
}

// NodeStats holds one node's counters.
type NodeStats struct {
	Name              string
	Kind              dsl.Kind
	In, Out           int64
	Late, Errors      int64
	LastError         string // why the latest failed row failed; "" if none has
	LastErrorPosition string
	// HeldBack counts the rows that a stream's sink did not get at the end of bounded input, because later input can
	// change them. They are not part of In.
	HeldBack int64
	// Outdated counts such rows that v0.4.0 or an earlier release did write, and that the input read since has changed
	// or removed. A stream cannot take them back.
	Outdated int64
	// TooOld counts the rows that a sink has skipped because of its max_age. They are not part of In.
	TooOld int64
	// NoTopic is set while the patterns of a source match no topic.
	NoTopic bool

	// BytesIn and BytesOut are as in EdgeStats, except that a source's input and a sink's output
	// count encoded records where the connector provides their size.
	BytesIn, BytesOut int64

	// Tasks is the number of goroutines that now run the node.
	Tasks int
	// Each task's time is divided into running the node's own code, waiting for input, and waiting
	// for downstream nodes or a commit. These are sums over tasks, and include calls in progress.
	// Sending rows to a keyed operator is the sender's work, and a sink is busy while it writes.
	Busy, Idle, Backpressured time.Duration

	// Watermark is the least watermark that the node's tasks have passed on; zero if one has none.
	Watermark time.Time
	Lag       Lag    // set for a source
	Remote    Remote // set for a source or sink
	// StateBytes is the memory of a keyed operator's state after the last epoch. StateKeys counts its
	// keys, in memory or not, once for each window that holds them.
	StateBytes, StateKeys int64
	// StateDiskBytes is the size of the state's files, which also hold checkpoints of what is in memory.
	// StateKeysOnDisk is the part of StateKeys that is not in memory, and can be an estimate.
	StateDiskBytes, StateKeysOnDisk int64
	// StateMisses counts the keys and key ranges that the operator has looked for on disk, and
	// StateEvictions the entries that have left memory. StateStalled is the time of those evictions,
	// including waits for the disk, summed over tasks.
	StateMisses, StateEvictions int64
	StateStalled                time.Duration

	Migration Migration
}

// Migration is how far an operator has converted the state of an earlier program, as of its last commit.
type Migration struct {
	// Partitions is the number of the pipeline's state partitions, or 0 if the operator has no migration. Done counts
	// the partitions in which all state has the present format.
	Partitions, Done int64
	// Visited counts the keys that the operator's running tasks have looked at, and Failed the keys that they could not
	// convert.
	Visited, Failed int64
}

// add adds another shard's progress.
func (m *Migration) add(o Migration) {
	m.Partitions = max(m.Partitions, o.Partitions)
	m.Done += o.Done
	m.Visited += o.Visited
	m.Failed += o.Failed
}

// EdgeStats counts what a port has sent to each node that reads it.
type EdgeStats struct {
	Edge  dsl.Edge
	Rows  int64
	Bytes int64 // an estimate of the decoded values, without pruned columns
}

// Lag is the input that a pipeline has not committed yet. It is measured every second while this
// worker runs the pipeline, for sources that implement connectors.LagReporter.
type Lag struct {
	Known bool
	Rows  int64
	Time  time.Duration // how long the oldest of those rows has waited
}

// measure returns the shard's current counters, except Epoch.
func (p *Progress) measure() shardStats {
	s := shardStats{metered: make([]bool, len(p.stats)), watermarkStatus: *p.watermarkStatus.Load(), throttle: p.Throttle()}
	p.Life.report(&s.Stats) // first, so that a final status comes with final counters
	s.Totals = *p.totals.Load()
	s.Ended = p.Ended.Load()
	s.RowsIn = p.RowsIn.Load()
	s.RowsWritten = p.RowsWritten.Load()
	s.Late = p.LateRows.Load()
	s.Commits = p.Commits.Load()
	s.Aborts = p.Aborts.Load()
	s.CommitMedian = time.Duration(p.CommitMedian.Load())
	s.Restored, s.ToRestore = p.Restored.Load(), p.ToRestore.Load()
	if r := p.Backfill.Load(); r != nil {
		s.Reread = r.RowsIn.Load()
	}
	if w := p.Watermark.Load(); w != columnar.MinTime && w != columnar.MaxTime {
		s.Watermark, s.HasTime = time.UnixMicro(w).UTC(), true
	}
	s.Nodes, s.Edges = make([]NodeStats, len(p.stats)), make([]EdgeStats, len(p.edges))
	for i, n := range p.graph.Nodes {
		ns := p.Node(n).snapshot(n)
		ns.Remote = p.remoteOf(n)
		if m := p.Node(n).meter.Load(); m != nil {
			ns.Lag.Rows, ns.Lag.Time, ns.Lag.Known = m.Lag()
			s.metered[i] = true
		}
		s.Nodes[i] = ns
		s.count(n.Name, p.Node(n).own.Values())
	}
	for i, port := range p.edges {
		s.Edges[i] = EdgeStats{p.Monitor.shown.edge(port.edge), port.Rows.Load(), port.bytes.Load()}
	}
	s.total()
	return s
}

func (st *Node) snapshot(n *dsl.Node) NodeStats {
	times, tasks := st.Time.Total()
	s := NodeStats{
		Name: n.Name, Kind: n.Kind, In: st.In.Load(), Late: st.Late.Load(), Errors: st.Errors.Load(), Outdated: st.Outdated.Load(), TooOld: st.TooOld.Load(), HeldBack: st.HeldBack.Load(),
		NoTopic: st.NoTopic.Load(), Tasks: tasks, Busy: times[stopwatch.Busy], Idle: times[stopwatch.Idle], Backpressured: times[stopwatch.Blocked],
		StateBytes: st.StateBytes.Load(), StateKeys: st.StateKeys.Load(),
		StateDiskBytes: st.StateDiskBytes.Load(), StateKeysOnDisk: st.StateKeysOnDisk.Load(),
		StateMisses: st.StateMisses.Load(), StateEvictions: st.StateEvictions.Load(), StateStalled: time.Duration(st.StateStalled.Load()),
	}
	for _, port := range st.inputs {
		s.BytesIn += port.bytes.Load()
	}
	for _, port := range st.outputs {
		s.Out += port.Rows.Load()
		s.BytesOut += port.bytes.Load()
	}
	switch n.Kind {
	case dsl.Source:
		s.BytesIn = st.RecordBytes.Load()
	case dsl.Sink:
		s.BytesOut = st.RecordBytes.Load()
	}
	if m := st.Migration.Load(); m != nil {
		s.Migration = *m
	}
	if e := st.lastError.Load(); e != nil {
		s.LastError, s.LastErrorPosition = e.cause, e.at
	}
	if gauges := st.Watermarks.Load(); gauges != nil {
		s.Watermark = leastWatermark(*gauges)
	}
	return s
}

// bucketsMs holds the upper bounds of a histogram's buckets. They range from a commit to a local disk up to a
// transaction that is about to time out.
var bucketsMs = [...]float64{1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000}

// Histogram is a distribution of durations, in the form that Prometheus uses.
type Histogram struct {
	Count   uint64
	Sum     time.Duration
	Buckets []Bucket // ascending; only Count includes the durations above the last bucket
}

// Bucket counts the durations of at most UpTo, including the durations that lower buckets count.
type Bucket struct {
	UpTo  time.Duration
	Count uint64
}

// histogram accumulates a Histogram. The zero value is empty.
type histogram struct {
	count   uint64
	sum     time.Duration
	buckets [len(bucketsMs)]uint64
}

func (h *histogram) add(d time.Duration) {
	h.count++
	h.sum += d
	for i := range h.buckets {
		if d <= bucketBound(i) {
			h.buckets[i]++
		}
	}
}

func (h *histogram) snapshot() Histogram {
	s := Histogram{Count: h.count, Sum: h.sum, Buckets: make([]Bucket, len(h.buckets))}
	for i, n := range h.buckets {
		s.Buckets[i] = Bucket{bucketBound(i), n}
	}
	return s
}

func bucketBound(i int) time.Duration { return time.Duration(bucketsMs[i] * float64(time.Millisecond)) }
