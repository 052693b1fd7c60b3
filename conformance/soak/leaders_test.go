package soak

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
)

// leaders watches who leads each partition of a cluster, for the history and for the requests of scans.
type leaders struct {
	cluster  *cluster.Cluster
	h        *history
	view     atomic.Pointer[cluster.View]
	caughtUp sync.Map // of led: the leaders that have answered ListOffsets
}

// watch records every leader that any node reports, until ctx ends.
func (l *leaders) watch(ctx context.Context) {
	type report struct {
		topic [16]byte
		led
	}
	known := map[report]bool{}
	var complete time.Duration // the start of the last poll that all nodes answered
	for ; ctx.Err() == nil; time.Sleep(400 * time.Millisecond) {
		begin := l.h.now()
		v := l.cluster.View()
		for _, p := range v.Partitions {
			r := report{p.TopicID, led{partition{p.Topic, p.Index}, p.Leader, p.Epoch}}
			if p.Leader >= 0 && p.Topic != recreated && !known[r] {
				known[r] = true
				l.h.add(complete, event{Who: "observer", Led: &r.led})
			}
		}
		if l.view.Store(v); v.Err == nil {
			complete = begin
		}
	}
}

// fetch sends a fetch of one partition to its leader. A new leader's high watermark may lag until it
// answers ListOffsets (KIP-207), so that comes first, in the same epoch.
func (l *leaders) fetch(ctx context.Context, cl *kgo.Client, req *kmsg.FetchRequest) (kmsg.Response, int32, error) {
	asked := &req.Topics[0].Partitions[0]
	p, _ := l.view.Load().Newest(req.Topics[0].Topic, asked.Partition)
	term := led{partition{p.Topic, p.Index}, p.Leader, p.Epoch}
	if _, ok := l.caughtUp.Load(term); !ok {
		if _, err := l.cluster.ListOffset(p, cluster.Latest); err != nil {
			return nil, 0, err
		}
		l.caughtUp.Store(term, true)
	}
	asked.CurrentLeaderEpoch = p.Epoch
	resp, err := cl.Broker(int(p.Leader)).Request(ctx, req)
	if err != nil {
		return nil, 0, err
	}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		if t.Partitions[0].ErrorCode == kerr.FencedLeaderEpoch.Code {
			return nil, 0, kerr.FencedLeaderEpoch
		}
	}
	return resp, p.Epoch, nil
}

func (l *leaders) logStart(ctx context.Context, in partition, e *scanned) (int64, error) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		begin := l.h.now()
		p, _ := l.view.Load().Newest(real(in.Topic), in.Index)
		if start, err := l.cluster.ListOffset(p, cluster.Earliest); err == nil {
			e.Marks = append(e.Marks, marks{begin, l.h.now(), start, -1, -1, p.Epoch})
			return start, nil
		}
	}
	return 0, ctx.Err()
}
