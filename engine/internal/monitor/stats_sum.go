package monitor

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/dsl"
)

// shardStats is the Stats of one or more shards of one graph, with the extra facts that are needed to add further
// shards.
//
// Counters only grow, and still count after their shard has left the worker. Current values, such as lag, watermarks and
// the size of state, describe the present, so a shard on standby has none.
type shardStats struct {
	Stats
	metered         []bool // by node: the node has a lag meter, so its Lag is part of the sum even if unknown
	watermarkStatus WatermarkStatus
	throttle        Throttle
}

// add adds the shards of o, which it may modify.
func (t *shardStats) add(o shardStats) {
	for _, part := range []*shardStats{t, &o} {
		if part.Status == StatusStandby {
			part.clearCurrentValues()
		}
	}
	if Outranks(o.Status, t.Status) || o.Status == t.Status && o.StatusSince.After(t.StatusSince) {
		t.Status = o.Status
		t.StatusSince = o.StatusSince
		t.Cause = o.Cause
	}
	if o.HasTime && (!t.HasTime || o.Watermark.Before(t.Watermark)) {
		t.Watermark, t.HasTime = o.Watermark, true
	}
	if o.LastCommit.After(t.LastCommit) {
		t.LastCommit = o.LastCommit
	}
	t.watermarkStatus = t.watermarkStatus.with(o.watermarkStatus)
	if o.throttle.Until.After(t.throttle.Until) {
		t.throttle = o.throttle
	}
	t.Epoch = max(t.Epoch, o.Epoch)
	t.CommitMedian = max(t.CommitMedian, o.CommitMedian)
	t.Ended = t.Ended || o.Ended
	t.RowsIn += o.RowsIn
	t.RowsWritten += o.RowsWritten
	t.Late += o.Late
	t.Commits += o.Commits
	t.Aborts += o.Aborts
	t.Reread += o.Reread
	t.Restored += o.Restored
	t.ToRestore += o.ToRestore
	t.EpochDurations.add(o.EpochDurations)
	t.CommitDurations.add(o.CommitDurations)
	for i, n := range o.Nodes {
		t.Nodes[i].add(n)
		if o.metered[i] {
			t.Nodes[i].Lag = addLag(t.Nodes[i].Lag, t.metered[i], n.Lag)
			t.metered[i] = true
		}
	}
	for node, values := range o.Counters {
		t.count(node, values)
	}
	for i, e := range o.Edges {
		t.Edges[i].Rows += e.Rows
		t.Edges[i].Bytes += e.Bytes
	}
	t.total()
}

// total computes the sums over nodes, and the delays.
func (t *shardStats) total() {
	t.Delays = nil
	if t.Status == StatusRunning {
		t.Delays = append(t.watermarkStatus.delays(time.Now()), t.throttle.delays(time.Now())...)
	}
	t.RowsOut = 0
	t.Errors = 0
	t.Lag = Lag{}
	metered := false
	for i, n := range t.Nodes {
		if n.Kind == dsl.Sink {
			t.RowsOut += n.In
		}
		t.Late = max(t.Late, n.Late) // a record can become several rows
		t.Errors += n.Errors
		if t.metered[i] {
			t.Lag, metered = addLag(t.Lag, metered, n.Lag), true
		}
	}
}

// clearCurrentValues clears the lag, the watermarks, the tasks and the size of state. It leaves the counters, and what
// connectors have reported, since an intake also runs on a standby.
func (t *shardStats) clearCurrentValues() {
	t.Watermark = time.Time{}
	t.HasTime = false
	t.watermarkStatus, t.Delays = WatermarkStatus{}, nil
	t.throttle = Throttle{}
	t.CommitMedian = 0
	t.Lag = Lag{}
	clear(t.metered)
	for i := range t.Nodes {
		n := &t.Nodes[i]
		n.Tasks = 0
		n.Watermark = time.Time{}
		n.Lag = Lag{}
		n.StateBytes = 0
		n.StateKeys = 0
		n.StateDiskBytes = 0
		n.StateKeysOnDisk = 0
		n.Migration = Migration{}
	}
}

// addLag adds o to a sum, which is empty unless begun is set. An unknown part makes the sum unknown.
func addLag(sum Lag, begun bool, o Lag) Lag {
	switch {
	case !begun:
		return o
	case !sum.Known || !o.Known:
		return Lag{}
	}
	return Lag{true, sum.Rows + o.Rows, max(sum.Time, o.Time)}
}

// add adds another shard's counters of the node, except its lag.
func (s *NodeStats) add(o NodeStats) {
	// A shard without tasks of the node, for example without a split of a source, holds nothing back.
	if o.Tasks > 0 && (s.Tasks == 0 || o.Watermark.Before(s.Watermark)) || s.Tasks == 0 && s.Watermark.IsZero() {
		s.Watermark = o.Watermark
	}
	if s.LastError == "" {
		s.LastError, s.LastErrorPosition = o.LastError, o.LastErrorPosition
	}
	if !s.Remote.Reported || o.Remote.Reported && s.Tasks == 0 {
		s.Remote, o.Remote = o.Remote, s.Remote
	}
	s.Remote.Outage = cmp.Or(s.Remote.Outage, o.Remote.Outage)
	s.In += o.In
	s.Out += o.Out
	s.Late += o.Late
	s.Errors += o.Errors
	s.Outdated += o.Outdated
	s.TooOld += o.TooOld
	s.HeldBack += o.HeldBack
	s.NoTopic = s.NoTopic || o.NoTopic
	s.BytesIn += o.BytesIn
	s.BytesOut += o.BytesOut
	s.Tasks += o.Tasks
	s.Busy += o.Busy
	s.Idle += o.Idle
	s.Backpressured += o.Backpressured
	s.StateBytes += o.StateBytes
	s.StateKeys += o.StateKeys
	s.StateDiskBytes += o.StateDiskBytes
	s.StateKeysOnDisk += o.StateKeysOnDisk
	s.StateMisses += o.StateMisses
	s.StateEvictions += o.StateEvictions
	s.StateStalled += o.StateStalled
	s.Migration.add(o.Migration)
}

// add adds a histogram with the same buckets, or with none.
func (h *Histogram) add(o Histogram) {
	h.Count, h.Sum = h.Count+o.Count, h.Sum+o.Sum
	for i, b := range o.Buckets {
		h.Buckets[i].Count += b.Count
	}
}
