package route

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
)

// Node 1 is asked for the offsets of a group that it does not coordinate.
func TestFetchOffsets(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		believed         int32         // the coordinator in node 1's metadata
		after            time.Duration // when node 2 begins to serve the group
		cutOff, isolated bool
		want             error
		takes            time.Duration // at most
	}{
		"moved":          {believed: 2},
		"short outage":   {believed: 2, after: 8 * time.Second, takes: 8100 * time.Millisecond},
		"long outage":    {believed: 2, after: never, want: kerr.NotCoordinator, takes: 9 * time.Second},
		"stale metadata": {believed: 1, cutOff: true, takes: 9 * time.Second},
		"isolated":       {believed: 1, cutOff: true, isolated: true, want: kerr.NotCoordinator},
	} {
		inCluster(t, func(t *testing.T, nodes cluster) {
			n := nodes[1]
			n.cutOff, nodes[2].silent, nodes[3].silent = c.cutOff, c.isolated, c.isolated
			var running sync.WaitGroup
			running.Go(func() { n.view.Run(t.Context()) })
			t.Cleanup(running.Wait)
			time.Sleep(2 * sessionTimeout)

			req, began := &kmsg.OffsetFetchRequest{Version: 7, Group: keyOf(c.believed)}, time.Now()
			answer := func(serves bool) (kmsg.Response, error) {
				if serves {
					return &kmsg.OffsetFetchResponse{Version: 7}, nil
				}
				return &kmsg.OffsetFetchResponse{Version: 7, ErrorCode: kerr.NotCoordinator.Code}, nil
			}
			nodes[2].serve = func(caller server.Caller, _ kmsg.Request) (kmsg.Response, error) {
				return answer(caller.Principal == "User:ada" && time.Since(began) >= c.after)
			}
			nodes[3].serve = func(server.Caller, kmsg.Request) (kmsg.Response, error) { return answer(false) }
			resp, err := n.requests.FetchOffsets(t.Context(), OffsetQuery{Caller: server.Caller{Principal: "User:ada", Host: "192.0.2.1"},
				Group: req.Group, Request: req, Began: began, Local: func(context.Context) (kmsg.Response, error) { return answer(false) }})
			if err == nil {
				err = kerr.ErrorForCode(resp.(*kmsg.OffsetFetchResponse).ErrorCode)
			}
			if err != c.want || time.Since(began) > c.takes {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

// A librdkafka consumer that started in an outage longer than the wait never read: it repeats an
// OffsetFetch for an unstable partition, but not for a missing coordinator.
func TestMissingCoordinatorMakesPartitionsUnstable(t *testing.T) {
	for version := int16(6); version <= 10; version++ {
		inCluster(t, func(t *testing.T, nodes cluster) {
			req := &kmsg.OffsetFetchRequest{Version: version, Group: keyOf(1), Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{3}}},
				Groups: []kmsg.OffsetFetchRequestGroup{{Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{3}}}}}}
			got := &kmsg.OffsetFetchResponse{Version: version, ErrorCode: kerr.NotCoordinator.Code}
			if version > 7 {
				got.Groups = []kmsg.OffsetFetchResponseGroup{{ErrorCode: kerr.NotCoordinator.Code}}
			}
			resp, err := nodes[1].requests.FetchOffsets(t.Context(), OffsetQuery{Group: req.Group, Request: req, Began: time.Now(),
				Local: func(context.Context) (kmsg.Response, error) { answer := *got; return &answer, nil }})
			if err != nil || !lacksCoordinator(resp) {
				t.Fatalf("version %d: %+v, %v", version, resp, err)
			}
			var code int16
			if got = resp.(*kmsg.OffsetFetchResponse); len(got.Topics) > 0 {
				code = got.Topics[0].Partitions[0].ErrorCode
			} else if version > 7 {
				code = got.Groups[0].Topics[0].Partitions[0].ErrorCode
			}
			if (code == kerr.UnstableOffsetCommit.Code) != (version >= 7) {
				t.Errorf("version %d: the partition has error %d", version, code)
			}
		})
	}
}
