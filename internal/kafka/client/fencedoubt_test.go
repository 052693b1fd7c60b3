package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// lateJoins delivers a member's first JoinGroup again before each of its first SyncGroups.
type lateJoins struct {
	Cluster
	first *kmsg.JoinGroupRequest
	times int
}

func (l *lateJoins) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		if l.first == nil {
			l.first = req
		}
	case *kmsg.SyncGroupRequest:
		if l.times--; l.times >= 0 {
			if _, err := l.Cluster.Request(ctx, l.first); err != nil {
				return nil, err
			}
		}
	}
	return l.Cluster.Request(ctx, req)
}

func newLateJoins(t *testing.T, times int) *lateJoins {
	return &lateJoins{Cluster: openNode(t).Session(log.SessionOptions{ClientID: "test"}), times: times}
}

// Workers ended after a stall of the brokers, and blamed a process that did not exist.
func TestFenceBeforeTheFirstGeneration(t *testing.T) {
	t.Parallel()
	for times, want := range map[int]error{1: nil, maxDoubtedJoins: nil, maxDoubtedJoins + 1: ErrFenced} {
		g := newTestGroup(newTestClient(newLateJoins(t, times)), "worker")
		if _, err := g.Join(testwait.Context(t)); !errors.Is(err, want) {
			t.Errorf("after %d fences the join ends with %v, want %v", times, err, want)
		}
		if err := g.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func TestFenceByAJoinThatHadTimedOut(t *testing.T) {
	t.Parallel()
	for took, want := range map[time.Duration]error{0: kerr.FencedInstanceID, time.Hour: kerr.UnknownMemberID} {
		cluster, ctx := newLateJoins(t, 0), testwait.Context(t)
		g := newTestGroup(newTestClient(cluster), "worker")
		g.fences.joined("former", time.Now().Add(-took), g.o.RebalanceTimeout)
		gen, err := g.Join(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Cluster.Request(ctx, cluster.first); err != nil {
			t.Fatal(err)
		}
		if err := g.Confirm(ctx, gen); !errors.Is(err, want) {
			t.Errorf("after a join that took %v, the generation ends with %v, want %v", took, err, want)
		}
		if want == kerr.UnknownMemberID {
			if _, err := g.Join(ctx); err != nil {
				t.Error(err)
			}
		}
		if err := g.Close(ctx); err != nil {
			t.Error(err)
		}
	}
}
