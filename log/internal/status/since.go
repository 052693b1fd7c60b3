package status

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// historyPause is the least time between two visits of all partitions.
const historyPause = 250 * time.Millisecond

// Ages says how long a node has seen troubles in its metadata. They travel as durations, so that
// the nodes' clocks need not agree.
type Ages struct {
	// Away has the nodes that are fenced or shutting down.
	Away map[int32]time.Duration
	// These are the ages of the partition that has been so the longest.
	Offline, UnderReplicated, UnderMinISR time.Duration
}

// Silence says that a node does not reach another; see route.Outage.
type Silence struct {
	Node, Via int32
	For       time.Duration
}

// history remembers when troubles began. The metadata has no times, so every node keeps its own
// history in memory, and the longest memory counts. It is safe for concurrent use.
type history struct {
	mu                                    sync.Mutex
	away                                  map[int32]time.Time
	offline, underReplicated, underMinISR map[meta.PartitionRef]time.Time
}

// Run follows the metadata until ctx ends, so that Status can say since when a trouble lasts.
func (o *Observer) Run(ctx context.Context) {
	changed, stop := o.meta.Watch()
	defer stop()
	for ctx.Err() == nil {
		o.history.observe(o.meta.Image(), time.Now())
		_ = wait.For(ctx, historyPause)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (h *history) observe(im *meta.Image, now time.Time) {
	var away []int32
	for b := range im.Brokers() {
		if b.Fenced || b.Draining {
			away = append(away, b.NodeID)
		}
	}
	var offline, underReplicated, underMinISR []meta.PartitionRef
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			var r clusterapi.Replication
			count(&r, p, t.MinInSync(p))
			ref := meta.PartitionRef{Topic: p.Topic, Index: p.Index}
			if r.Offline > 0 {
				offline = append(offline, ref)
			}
			if r.UnderReplicated > 0 {
				underReplicated = append(underReplicated, ref)
			}
			if r.UnderMinISR > 0 {
				underMinISR = append(underMinISR, ref)
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.away = carryOver(h.away, away, now)
	h.offline = carryOver(h.offline, offline, now)
	h.underReplicated = carryOver(h.underReplicated, underReplicated, now)
	h.underMinISR = carryOver(h.underMinISR, underMinISR, now)
}

// carryOver returns when each of the present troubles began.
func carryOver[K comparable](before map[K]time.Time, present []K, now time.Time) map[K]time.Time {
	began := make(map[K]time.Time, len(present))
	for _, k := range present {
		if began[k] = before[k]; began[k].IsZero() {
			began[k] = now
		}
	}
	return began
}

func (h *history) ages(now time.Time) Ages {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := Ages{map[int32]time.Duration{}, oldest(h.offline, now), oldest(h.underReplicated, now), oldest(h.underMinISR, now)}
	for node, began := range h.away {
		a.Away[node] = now.Sub(began)
	}
	return a
}

func oldest(troubles map[meta.PartitionRef]time.Time, now time.Time) (age time.Duration) {
	for _, began := range troubles {
		age = max(age, now.Sub(began))
	}
	return age
}

// addTimes adds the broken links to a status, and since when its troubles last.
func addTimes(s *clusterapi.Status, reports map[int32]*Report, now time.Time) {
	earliest := func(since *time.Time, age time.Duration) {
		if began := now.Add(-age).UTC().Round(time.Millisecond); age > 0 && (since.IsZero() || began.Before(*since)) {
			*since = began
		}
	}
	for _, from := range s.Nodes {
		r := reports[from.ID]
		if r == nil {
			continue
		}
		for _, silence := range r.Silent {
			switch to := s.Node(silence.Node); {
			case to == nil:
			case reports[to.ID] != nil || silence.Via != 0:
				cut := clusterapi.Cut{From: from.ID, To: to.ID, Via: silence.Via}
				earliest(&cut.Since, silence.For)
				s.Cuts = append(s.Cuts, cut)
			default:
				earliest(&to.Since, silence.For)
			}
		}
		if r.CutOff && from.ID != s.From {
			continue // it may not have heard that a trouble ended
		}
		for id, age := range r.Ages.Away {
			if n := s.Node(id); n != nil && n.State != clusterapi.Up {
				earliest(&n.Since, age)
			}
		}
		if s.Replication.Offline > 0 {
			earliest(&s.Replication.OfflineSince, r.Ages.Offline)
		}
		if s.Replication.UnderReplicated > 0 {
			earliest(&s.Replication.UnderReplicatedSince, r.Ages.UnderReplicated)
		}
		if s.Replication.UnderMinISR > 0 {
			earliest(&s.Replication.UnderMinISRSince, r.Ages.UnderMinISR)
		}
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State == clusterapi.Down {
			earliest(&n.Since, time.Duration(n.SilenceMs)*time.Millisecond)
		}
	}
}
